//! Plays a story again and again, each time with another fault.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ledger::NewServers,
    saboteur::{Fault, Loss, Mishap, Request},
    stage,
    stories::Story,
};

/// The runs of one test.
pub(super) struct Search {
    servers: NewServers,
    /// The situations in which a request has failed so far. `None` if they may repeat.
    tried: Option<BTreeSet<String>>,
    runs: usize,
    /// For each story and violation, the number of its runs, and the trace of the first.
    found: BTreeMap<String, (usize, String)>,
}

/// A request that can fail.
struct Target {
    nth: usize,
    request: Request,
    /// The state of the story, the request, and the previous request of its gateway.
    situation: String,
}

// === impl Search ===

impl Search {
    pub(super) fn complete(servers: NewServers) -> Self {
        Self { servers, tried: None, runs: 0, found: BTreeMap::new() }
    }

    /// Leaves out each request that has already failed in the same situation, because many stories begin alike.
    pub(super) fn without_repetitions(servers: NewServers) -> Self {
        Self { tried: Some(BTreeSet::new()), ..Self::complete(servers) }
    }

    /// Fails each request of the story. Also ends the session at each write, unless the story itself ends it.
    pub(super) fn single_faults(&mut self, story: Story) {
        let targets = self.play(story, &[]);
        self.fail_each(story, &[], &targets);
        if !story.loses_session() {
            for end in self.session_ends(&targets) {
                self.play(story, &[end]);
            }
        }
    }

    /// Ends the session at each write, and then fails each later request. If the story itself ends a session, that
    /// is a pair already, so no further request fails.
    pub(super) fn pairs_of_faults(&mut self, story: Story) {
        let targets = self.play(story, &[]);
        for end in self.session_ends(&targets) {
            let later = self.play(story, &[end]);
            if !story.loses_session() {
                self.fail_each(story, &[end], &later);
            }
        }
    }

    /// Panics if a run has broken a rule.
    pub(super) fn finish(self) {
        for (violation, (_, trace)) in &self.found {
            println!("{violation}\n{trace}\n");
        }
        println!("{} runs", self.runs);
        let count = |(violation, (runs, _))| format!("{violation} (in {runs} runs)");
        let found: Vec<_> = self.found.into_iter().map(count).collect();
        assert!(found.is_empty(), "\n{}", found.join("\n"));
    }

    /// Returns the requests that come after the last of the `faults`.
    fn play(&mut self, story: Story, faults: &[Fault]) -> Vec<Target> {
        let run = stage::play(self.servers, story, faults);
        self.runs += 1;
        if let Some(violation) = run.violations.first() {
            let first = || (0, run.trace.join("\n"));
            self.found.entry(format!("{story:?}: {violation}")).or_insert_with(first).0 += 1;
        }
        let mut previous = BTreeMap::new();
        let targets = run.requests.into_iter().enumerate().map(|(nth, (request, state))| {
            let before = previous.insert(request.gateway, request.text.clone());
            Target { nth, situation: format!("{state} {before:?} {}", request.text), request }
        });
        targets.skip(faults.last().map_or(0, |fault| fault.nth + 1)).collect()
    }

    fn is_new(&mut self, situation: String) -> bool {
        self.tried.as_mut().is_none_or(|tried| tried.insert(situation))
    }

    /// Fails each of these requests in each way, after the `earlier` faults.
    fn fail_each(&mut self, story: Story, earlier: &[Fault], targets: &[Target]) {
        for Target { nth, request, situation } in targets {
            if self.is_new(situation.clone()) {
                for &mishap in request.mishaps {
                    let fault = Fault { nth: *nth, mishap, loss: None };
                    self.play(story, &[earlier, &[fault]].concat());
                }
            }
        }
    }

    /// The faults that end a session at the write of a key, before or after the servers have applied it.
    fn session_ends(&mut self, targets: &[Target]) -> Vec<Fault> {
        let mut faults = Vec::new();
        for Target { nth, request, situation } in targets {
            let has_session = request.gateway.is_some();
            if has_session
                && request.is_write
                && request.is_about_key
                && self.is_new(format!("end: {situation}"))
            {
                for mishap in [Mishap::LostRequest, Mishap::LostReply] {
                    let losses = [Loss::Expired, Loss::GivenUp];
                    faults.extend(losses.map(|loss| Fault { nth: *nth, mishap, loss: Some(loss) }));
                }
            }
        }
        faults
    }
}
