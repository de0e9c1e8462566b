//! Takes one pair through the ten situations, on one gateway.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::BoxFuture;
use tokio::{sync::mpsc, task::JoinSet, time::sleep};
use tokio_util::sync::CancellationToken;

use super::{
    faults::{self, STALL},
    outage, releases,
    requests::{self, SWITCH},
    route::{Kind, Route},
    scene::{Check, Scene},
    world::{self, World},
};

pub(super) struct Failure {
    pub(super) situation: &'static str,
    pub(super) text: String,
}

struct Script {
    situation: &'static str,
    name: &'static str,
    play: fn(&Scene) -> BoxFuture<'_, Check>,
}

macro_rules! scripts {
    ($($situation:expr => $($play:path),+;)+) => {
        &[$($(Script {
            situation: $situation,
            name: stringify!($play),
            play: |scene| Box::pin($play(scene)),
        }),+),+]
    };
}

/// It has no scripts of its own: the gateway reloads at the cue of the others, except in a stall.
pub(super) const RELOAD: &str = "reload";
const STALLED: &str = "stall";
const OUTAGE: &str = "outage";

/// A reload that leaves the file as it is needs only a completed, a running and an unknown key.
const IN_EACH_RELOAD: [&str; 3] =
    ["requests::retry", "requests::two_at_once", "faults::lost_response"];

const SCRIPTS: &[Script] = scripts! {
    "retry" => requests::retry;
    "two at once" => requests::two_at_once;
    "another body" => requests::another_body;
    "another caller" => requests::another_caller, faults::lost_beside_a_rival;
    "others in between" => requests::others_in_between;
    "lost response" => faults::lost_response, faults::lost_request;
    "release" => releases::of_a_success, releases::of_an_unknown_key, releases::of_a_failure,
        releases::of_a_running_request;
    STALLED => faults::stall_before_the_commit, faults::stall_during_the_call,
        faults::stall_before_the_request;
};

/// The scenes that run at the same time.
struct Act {
    scenes: JoinSet<Option<Failure>>,
    busy: mpsc::Receiver<()>,
    cue: CancellationToken,
}

pub(super) fn is_situation(name: &str) -> bool {
    name == RELOAD || name == OUTAGE || SCRIPTS.iter().any(|script| script.situation == name)
}

/// Plays all situations, or `only` one.
pub(super) async fn play(route: Route, only: Option<&str>) -> Vec<Failure> {
    let (earlier, route) = (Arc::new(route.earlier()), Arc::new(route));
    let failed = |text| vec![Failure { situation: RELOAD, text }];
    let config = match world::read(&earlier) {
        Ok(config) => config,
        Err(errors) => return failed(format!("the gateway doesn't start:\n{errors}")),
    };
    let (world, mut controls) = world::start(config, Arc::clone(&route)).await;
    let is_chosen = |situation| only.is_none_or(|only| only == situation);

    let is_changed = earlier != route;
    let reloading = |script: &Script| {
        let takes_part = if is_changed {
            script.situation != STALLED
        } else {
            IN_EACH_RELOAD.contains(&script.name)
        };
        (takes_part && is_chosen(RELOAD)).then_some(RELOAD)
    };
    let mut act = Act::begin(&world, &earlier, reloading);
    act.until_all_wait().await;
    if let Err(reasons) = controls.reload(&route).await {
        return failed(format!("the reload is refused:\n{reasons}"));
    }
    let switch = sleep(if is_changed { SWITCH } else { Duration::ZERO });
    let (mut failures, ()) = tokio::join!(act.finish(), switch);

    let ordinary =
        |script: &Script| Some(script.situation).filter(|own| *own != STALLED && is_chosen(own));
    failures.extend(Act::begin(&world, &route, ordinary).finish().await);

    let stalled =
        |script: &Script| Some(script.situation).filter(|own| *own == STALLED && is_chosen(own));
    let mut act = Act::begin(&world, &route, stalled);
    act.until_all_wait().await;
    controls.set_stalled(true);
    let stall = async {
        sleep(STALL).await;
        controls.set_stalled(false);
    };
    failures.extend(tokio::join!(act.finish(), stall).0);

    if route.has("circuit_breaker") && is_chosen(OUTAGE) {
        // One client at a time, because another's success would close the breaker.
        for naming in route.clients() {
            let (busy, cue) = (mpsc::channel(1).0, CancellationToken::new());
            let scene = Scene::new(Arc::clone(&world), naming, Arc::clone(&route), busy, cue);
            if let Err(reason) = Box::pin(outage::play(&scene, &controls)).await {
                let text = format!("the client {naming:?}\n{}\n{reason}", scene.steps());
                failures.push(Failure { situation: OUTAGE, text });
            }
        }
    }
    failures
}

// === impl Act ===

impl Act {
    /// Starts a scene for each client, and each script for which `chosen` names a situation. `first` is
    /// the route until the cue.
    fn begin(
        world: &Arc<World>,
        first: &Arc<Route>,
        chosen: impl Fn(&Script) -> Option<&'static str>,
    ) -> Self {
        let ((sender, busy), cue) = (mpsc::channel(1), CancellationToken::new());
        let mut clients = world.route.clients();
        // A reload can begin to protect a client, which then has nothing to retry.
        clients.retain(|naming| match first.kind(*naming) {
            Some(Kind::Unprotected) => world.route.kind(*naming) == Some(Kind::Unprotected),
            kind @ (Some(_) | None) => kind.is_some(),
        });
        assert!(!clients.is_empty(), "{} has no client", first.name());
        let mut scenes = JoinSet::new();
        for script in SCRIPTS {
            let Some(situation) = chosen(script) else { continue };
            for &naming in &clients {
                let (world, first) = (Arc::clone(world), Arc::clone(first));
                let scene = Scene::new(world, naming, first, sender.clone(), cue.clone());
                scenes.spawn(async move {
                    let reason = (script.play)(&scene).await.err()?;
                    let (name, steps) = (script.name, scene.steps());
                    let text = format!("{name} with the client {naming:?}\n{steps}\n{reason}");
                    Some(Failure { situation, text })
                });
            }
        }
        Self { scenes, busy, cue }
    }

    async fn until_all_wait(&mut self) {
        self.busy.recv().await;
    }

    /// Gives the cue, and waits for the end of all scenes.
    async fn finish(self) -> Vec<Failure> {
        self.cue.cancel();
        self.scenes.join_all().await.into_iter().flatten().collect()
    }
}
