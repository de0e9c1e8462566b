// @ts-check
// Errors, locks and waits with a limit.

/** The longest wait for another attempt or transaction. */
const MAX_WAIT_MS = 5000;

/** @param {string} message */
const fault = (message) => new Error(`oncegate-receipts: ${message}`);

/**
 * Returns the result of the promise, or undefined if it takes too long.
 * @type {<T>(promise: Promise<T>, limitMs?: number) => Promise<T | undefined>}
 */
const within = (promise, limitMs = MAX_WAIT_MS) =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(undefined), limitMs);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });

/** A lock that serves in order of arrival. */
class Lock {
  /** The number of those who hold it or wait for it. */
  users = 0;
  #last = Promise.resolve();

  /** @returns {Promise<() => void>} the function that unlocks */
  take() {
    this.users++;
    const before = this.#last;
    /** @type {PromiseWithResolvers<void>} */
    const unlocked = Promise.withResolvers();
    this.#last = unlocked.promise;
    const unlock = () => {
      this.users--;
      unlocked.resolve();
    };
    return before.then(() => unlock);
  }

  /**
   * @template T
   * @param {() => T | Promise<T>} work
   */
  async run(work) {
    const unlock = await this.take();
    try {
      return await work();
    } finally {
      unlock();
    }
  }
}

module.exports = { Lock, MAX_WAIT_MS, fault, within };
