//! Groups tasks into processes, which a simulation can pause and kill.

use std::{
    cell::{Cell, RefCell},
    mem::DropGuard,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use pin_project_lite::pin_project;

/// The tasks of one simulated gateway or command. Clones are the same process.
#[derive(Clone, Debug)]
pub struct Process {
    id: usize,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    pauses: usize,
    is_dead: bool,
    /// The tasks that were woken during a pause.
    woken: Vec<Waker>,
}

pin_project! {
    /// A future that only runs while its process does.
    #[derive(Debug)]
    pub struct InProcess<F> {
        #[pin]
        future: F,
        process: Option<Process>,
    }
}

thread_local! {
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
    /// Whether the next task to be spawned has been given its process.
    static IS_PLACED: Cell<bool> = const { Cell::new(false) };
}

/// For a task of a simulated server, if the task of a gateway spawns it.
pub fn outside<F: Future>(future: F) -> InProcess<F> {
    InProcess::new(future, None)
}

/// Call it at each spawn. Returns whether a process has spawned a task that neither a pause nor a kill stops.
pub fn has_escaped() -> bool {
    !IS_PLACED.replace(false) && Process::current().is_some()
}

// === impl Process ===

impl Process {
    pub fn new(id: usize) -> Self {
        Self { id, state: Arc::default() }
    }

    /// That of the running task.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    pub fn id(&self) -> usize {
        self.id
    }

    pub fn own<F: Future>(&self, future: F) -> InProcess<F> {
        InProcess { future, process: Some(self.clone()) }
    }

    /// The tasks that `work` spawns belong to this process.
    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(self.clone()));
        let _restore = DropGuard::new(before, |before| CURRENT.set(before));
        work()
    }

    /// Like SIGSTOP: time goes on, and its tasks don't. Each pause needs its own [`resume`](Self::resume).
    pub fn pause(&self) {
        self.state.lock().pauses += 1;
    }

    pub fn resume(&self) {
        let mut state = self.state.lock();
        state.pauses -= 1;
        state.woken.drain(..).for_each(Waker::wake);
    }

    /// Like SIGKILL: its tasks never run again, and they are only dropped with the runtime.
    pub fn kill(&self) {
        self.state.lock().is_dead = true;
    }

    pub fn is_paused(&self) -> bool {
        self.state.lock().pauses > 0
    }

    pub fn is_dead(&self) -> bool {
        self.state.lock().is_dead
    }
}

// === impl InProcess ===

impl<F> InProcess<F> {
    pub(crate) fn new(future: F, process: Option<Process>) -> Self {
        IS_PLACED.set(true);
        Self { future, process }
    }
}

impl<F: Future> Future for InProcess<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let Some(process) = this.process else { return this.future.poll(cx) };
        {
            let mut state = process.state.lock();
            if state.is_dead {
                return Poll::Pending;
            }
            if state.pauses > 0 {
                state.woken.push(cx.waker().clone());
                return Poll::Pending;
            }
        }
        process.enter(|| this.future.poll(cx))
    }
}
