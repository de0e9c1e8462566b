// @ts-check
// Waits for the whole request, and holds the response back until the commit.
const { setImmediate } = require("node:timers/promises");
const { fault } = require("./waiting.js");

/** @import { Request, Response } from "express" */
/** @import { Stored } from "./table.js" */

const CUT_OFF = "the connection ended before the body of the request was read";
const SENT_FLAGS = ["headersSent", "writableEnded"];

/**
 * Reads the whole body, and puts it back for a later parser.
 * @type {(req: Request, maxBytes: number) => Promise<void>}
 */
const bufferBody = async (req, maxBytes) => {
  // A small body usually arrives with the head.
  if (!req.complete) await setImmediate();
  if (req.complete) return;
  if (req.destroyed) throw fault(CUT_OFF);
  return new Promise((resolve, reject) => {
    const chunks = /** @type {any[]} */ ([]);
    let bytes = 0;
    const finish = (/** @type {Error | undefined} */ error) => {
      req.off("readable", read).off("end", end).off("close", end);
      if (!error) return resolve();
      req.on("data", () => {});
      reject(error);
    };
    const end = () => finish(req.complete ? undefined : fault(CUT_OFF));
    const read = () => {
      while (req.readableLength > 0) {
        const chunk = req.read();
        chunks.push(chunk);
        bytes += chunk.length;
      }
      if (bytes > maxBytes) return finish(fault("the request is larger than maxBodyBytes"));
      if (!req.complete) return;
      for (const chunk of chunks.reverse()) req.unshift(chunk);
      end();
    };
    req.on("end", end).on("close", end);
    // If the stream flows, an earlier middleware is reading it.
    if (!req.readableFlowing) req.on("readable", read);
  });
};

/**
 * Throws if the handler may have missed the body. Parsers skip even a complete one once the client has hung up.
 * @param {Request} req
 */
function checkBody(req) {
  const hasBody = req.headers["transfer-encoding"] || Number(req.headers["content-length"]) > 0;
  if (hasBody && !req.readableEnded && !req.socket.readable) throw fault(CUT_OFF);
}

/** @type {(res: Response, headers: Stored["headers"]) => void} */
const setHeaders = (res, headers) => {
  for (const [name] of headers) res.removeHeader(name);
  for (const [name, value] of headers)
    res.setHeader(name, res.hasHeader(name) ? [res.getHeader(name), value].flat() : value);
};

/**
 * Reads the headers of `writeHead`: an object, a list of pairs, or a flat list.
 * @type {(headers: any) => Stored["headers"]}
 */
const pairsOf = (headers) => {
  if (!Array.isArray(headers)) return Object.entries(headers ?? {});
  if (Array.isArray(headers[0])) return headers;
  return Array.from({ length: headers.length / 2 }, (_, index) => [headers[2 * index], headers[2 * index + 1]]);
};

/**
 * Collects the response instead of sending it.
 * @type {(res: Response, maxBytes: number) => Promise<Stored>}
 */
const holdResponse = (res, maxBytes) =>
  new Promise((resolve, reject) => {
    const chunks = /** @type {Buffer[]} */ ([]);
    let bytes = 0;
    let status = 0;
    /** @type {(chunk?: any, encoding?: any) => void} */
    const collect = (chunk, encoding) => {
      // Later middlewares wrap writeHead to add their headers.
      if (!status) res.writeHead(res.statusCode);
      if (!chunk || typeof chunk === "function") return;
      const buffer = Buffer.from(
        chunk,
        typeof encoding === "string" ? /** @type {BufferEncoding} */ (encoding) : undefined,
      );
      bytes += buffer.length;
      if (bytes <= maxBytes) chunks.push(buffer);
    };
    /** @type {Record<string, (...args: any[]) => unknown>} */
    const held = {
      flushHeaders: () => collect(),
      writeHead(code, reason, headers) {
        res.statusCode = Number(code);
        status ||= res.statusCode;
        setHeaders(res, pairsOf(typeof reason === "string" ? headers : (headers ?? reason)));
        return res;
      },
      write(...args) {
        collect(args[0], args[1]);
        if (typeof args.at(-1) === "function") process.nextTick(args.at(-1));
        return true;
      },
      end(...args) {
        collect(args[0], args[1]);
        if (typeof args.at(-1) === "function") res.once("finish", args.at(-1));
        for (const flag of SENT_FLAGS) Object.defineProperty(res, flag, { value: true, configurable: true });
        if (bytes > maxBytes) reject(fault("the response is larger than maxBodyBytes"));
        else if (!(status >= 200 && status <= 999)) reject(fault("the response has no valid status"));
        else if (status !== res.statusCode) reject(fault("the handler failed in the middle of its response"));
        else resolve({ status, headers: Object.entries(res.getHeaders()), body: Buffer.concat(chunks) });
        return res;
      },
    };
    Object.assign(res, held);
  });

/** @type {(res: Response, receipt: string, response: Stored) => void} */
const send = (res, receipt, { status, headers, body, replayed }) => {
  for (const flag of SENT_FLAGS) Reflect.deleteProperty(res, flag);
  for (const name of res.getHeaderNames()) res.removeHeader(name);
  setHeaders(res, headers);
  if (replayed) res.setHeader("Idempotent-Replayed", "true");
  res.statusMessage = "";
  res.status(status).setHeader("Idempotency-Receipt", receipt).end(body);
};

/**
 * A handler doesn't know that it has timed out. Its response would throw, which ends the process under Express 4.
 * @param {any} res
 */
function ignoreLateResponse(res) {
  res.write = () => true;
  res.end = () => res;
  for (const name of ["setHeader", "setHeaders", "appendHeader", "removeHeader", "writeHead"]) {
    const original = res[name];
    // An earlier middleware may still have to send the head.
    res[name] = (/** @type {unknown[]} */ ...args) => (res.headersSent ? res : original.apply(res, args));
  }
}

/**
 * Recognises the page of Express's default error handler. A middleware can't see the error itself.
 * @param {Response} res
 */
const isDefaultErrorPage = (res) =>
  res.getHeader("Content-Security-Policy") === "default-src 'none'" &&
  res.getHeader("Content-Type") === "text/html; charset=utf-8";

module.exports = { bufferBody, checkBody, holdResponse, ignoreLateResponse, isDefaultErrorPage, send };
