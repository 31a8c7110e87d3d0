//! What commands do to webhooks, and the deliveries that events make.

use bytes::Bytes;

use crate::command::{Ack, Command, Entry, Lease, ListFilter, Nack, NewJob};
use crate::happened::{Happened, JobEventKind};
use crate::schedule::{NewSchedule, Overlap, Target};
use crate::testing::{World, name, new_job, refusal, task};
use crate::webhook::{Notice, PutWebhook, QUEUE, Secret, Subscription};
use crate::workflow::{Action, EventKind, NewWorkflow, Plan};
use crate::{Code, Effect, Envelope, Job, JobState, QueueConfig, Reply, apply, limits, view};

fn subscription(events: &[&str]) -> Subscription {
    Subscription {
        project: name("p"),
        name: name("hook"),
        version: 1,
        events: events.iter().map(ToString::to_string).collect(),
        queue: None,
        disabled: false,
    }
}

fn set(subscription: Subscription) -> Command {
    Command::SetWebhook(Box::new(subscription))
}

fn put(project: &str, hook: &str) -> PutWebhook {
    PutWebhook {
        project: name(project),
        name: name(hook),
        url: "https://example.org/".into(),
        events: vec!["*".into()],
        queue: None,
        disabled: false,
        secret: Secret(Bytes::from_static(&[7; 32])),
        secret_is_made_up: true,
    }
}

impl World {
    fn deliveries(&self) -> Vec<Job> {
        let filter = ListFilter { queue: Some(name(QUEUE)), ..ListFilter::default() };
        view::list(&self.rows, &filter, None, 1_000).jobs
    }

    fn told(&self) -> Vec<String> {
        self.deliveries().iter().map(|job| self.notice(job.seq).happened.kind().to_owned()).collect()
    }

    fn notice(&self, seq: u64) -> Notice {
        serde_json::from_slice(&view::payload(&self.rows, seq).expect("a payload").bytes).expect("a notice")
    }

    fn lease_deliveries(&mut self) -> Vec<u64> {
        let lease = Lease::new(name(QUEUE), name("w"), 99);
        match self.ask(Command::Lease(lease)) {
            Reply::Leased(leased) => leased.jobs.iter().map(|job| job.seq).collect(),
            reply => panic!("{reply:?}"),
        }
    }
}

#[test]
fn the_entry_that_makes_an_event_makes_its_delivery() {
    let mut world = World::new();
    world.ask(set(subscription(&["job.dead", "job.succeeded"])));
    let seq = world.add(|_| {});
    world.lease(1);
    assert_eq!(world.told(), [""; 0], "neither enqueue nor lease is asked for");
    let nack = Nack { seq, token: 1, error: Some("no".into()), retry_in_ms: None, dead: true, released: false };
    let entry = Entry { at: world.at, commands: vec![Envelope::plain(Command::Nack(vec![nack])).encode()] };
    let outcome = apply(&mut world.rows, 1, &entry).remove(0);
    let [delivery] = world.deliveries().try_into().expect("one delivery");
    assert_eq!((delivery.state, delivery.project.clone()), (JobState::Ready, name("p")));
    assert!(outcome.effects.contains(&Effect::QueueReady(name(QUEUE))), "its worker is told");
    let notice = world.notice(delivery.seq);
    assert_eq!((notice.webhook, notice.version), (name("hook"), 1));
    let Happened::Job(event) = notice.happened else { panic!("of a job") };
    assert_eq!((event.seq, event.kind, event.error.as_deref()), (seq, JobEventKind::Dead, Some("no")));
}

#[test]
fn a_webhook_gets_its_projects_events_of_its_queue_alone() {
    let mut world = World::new();
    world.ask(set(subscription(&["job.enqueued"])));
    world.ask(set(Subscription { name: name("of-q"), queue: Some(name("q")), ..subscription(&["job.*"]) }));
    world.ask(set(Subscription { name: name("off"), disabled: true, ..subscription(&["*"]) }));
    world.add(|job| job.project = name("other"));
    assert!(world.deliveries().is_empty());
    world.add(|job| job.queue = name("r"));
    assert_eq!(world.told(), ["job.enqueued"]);
    world.add(|_| {});
    assert_eq!(world.deliveries().len(), 3);
}

#[test]
fn events_of_workflows_are_told() {
    let mut world = World::new();
    world.ask(set(subscription(&["workflow.*", "task.succeeded"])));
    let mut timer = task("t", &[]);
    timer.action = Action::Timer(10);
    let new = NewWorkflow {
        name: String::new(),
        project: name("p"),
        template: None,
        input: Bytes::from_static(b"null"),
        deadline: None,
        retention_ms: 1_000_000,
        plan: Plan { tasks: vec![timer], on_failure: None },
    };
    world.ask(Command::StartWorkflow(Box::new(new)));
    world.tick(10);
    assert_eq!(world.told(), ["workflow.started", "task.succeeded", "workflow.succeeded"]);
    let last = world.deliveries().last().map(|job| job.seq).expect("a delivery");
    let Happened::Workflow { event, .. } = world.notice(last).happened else { panic!("of a workflow") };
    assert_eq!(event.kind, EventKind::WorkflowSucceeded);
}

#[test]
fn deliveries_are_not_told_of() {
    let mut world = World::new();
    world.ask(set(subscription(&["*"])));
    let seq = world.add(|_| {});
    let deliveries = world.lease_deliveries();
    assert_eq!(deliveries.len(), 1);
    world.ack(deliveries[0]).expect("acked");
    assert_eq!(world.told(), ["job.enqueued"], "no event of the reserved queue makes a delivery");
    assert_eq!(world.state(seq), Some(JobState::Ready));
}

#[test]
fn a_failed_delivery_is_tried_again_and_dies_with_its_attempts() {
    for (mut world, attempts) in World::by_all_rules().zip([8, 8, crate::webhook::ATTEMPTS]) {
        world.ask(set(subscription(&["job.enqueued"])));
        world.add(|_| {});
        let seq = world.deliveries()[0].seq;
        for attempt in 1..=attempts {
            assert_eq!(world.lease_deliveries(), [seq], "attempt {attempt}");
            world.nack(seq, Some(crate::webhook::pause_ms(attempt)), false).expect("nacked");
            world.tick(crate::webhook::pause_ms(attempt));
        }
        assert_eq!(world.state(seq), Some(JobState::Dead));
        assert_eq!(world.ask(Command::Retry(seq)), Reply::State(JobState::Ready), "it may be sent again by hand");
    }
}

#[test]
fn a_slow_receiver_holds_no_more_than_its_share() {
    let mut world = World::new();
    world.ask(set(subscription(&["job.enqueued"])));
    world.ask(set(Subscription { name: name("other"), ..subscription(&["job.enqueued"]) }));
    world.ask(Command::Enqueue(vec![new_job(); 20]));
    let leased = world.lease_deliveries();
    assert_eq!(leased.len(), 2 * crate::webhook::AT_ONCE as usize);
}

#[test]
fn nobody_else_puts_jobs_into_the_reserved_queue() {
    let mut world = World::new();
    let job = NewJob { queue: name(QUEUE), ..new_job() };
    let schedule = NewSchedule {
        name: name("s"),
        cron: "* * * * *".into(),
        timezone: "UTC".into(),
        overlap: Overlap::Skip,
        catch_up_ms: 0,
        paused: None,
        target: Target::Job(Box::new(job.clone())),
        source: Bytes::new(),
    };
    let dead_letter = QueueConfig { dead_letter: Some(name(QUEUE)), ..QueueConfig::default() };
    for command in [
        Command::Enqueue(vec![job]),
        Command::PutSchedule(Box::new(schedule)),
        Command::PutQueue { name: name("q"), config: dead_letter },
        Command::PutQueue { name: name(QUEUE), config: QueueConfig::default() },
    ] {
        assert_eq!(refusal(&world.ask(command.clone())), Some(Code::InvalidArgument), "{command:?}");
    }
    let mut bad = task("t", &[]);
    bad.action = Action::Job { queue: name(QUEUE), max_attempts: None, priority: 4 };
    let plan = Plan { tasks: vec![bad], on_failure: None };
    assert_eq!(crate::workflow::check::check(&plan, "")[0].path, "tasks[0].queue");
    let pause = Command::SwitchQueue { name: name(QUEUE), paused: Some(true), draining: None };
    assert!(matches!(world.ask(pause), Reply::Version(_)), "deliveries may be paused");
    let definition = view::definition(&world.rows, &name(QUEUE)).expect("it is defined");
    assert_eq!(definition.config, crate::webhook::queue_config());
}

#[test]
fn beyond_its_bound_a_webhook_is_told_no_more_and_others_are() {
    let mut world = World::new();
    world.check = false;
    world.ask(set(subscription(&["job.enqueued"])));
    for _ in 0..limits::DELIVERIES_MAX as usize / limits::ENQUEUE_JOBS_MAX {
        world.quick(Command::Enqueue(vec![new_job(); limits::ENQUEUE_JOBS_MAX]));
    }
    world.ask(set(Subscription { name: name("other"), ..subscription(&["job.enqueued"]) }));
    let outcome = world.run(&Envelope::plain(Command::Enqueue(vec![new_job()])));
    assert!(outcome.effects.contains(&Effect::DeliveriesDropped(1)), "{:?}", outcome.effects);
    let stats = view::queue(&world.rows, &name(QUEUE)).expect("the queue");
    assert_eq!(stats.count(JobState::Ready), limits::DELIVERIES_MAX + 1);
    let seq = world.lease_deliveries()[0];
    let token = world.job(seq).lease_token;
    world.ask(Command::Ack(vec![Ack { seq, token, result: None }]));
    let outcome = world.run(&Envelope::plain(Command::Enqueue(vec![new_job()])));
    assert!(!outcome.effects.contains(&Effect::DeliveriesDropped(1)), "there is room again");
}

#[test]
fn webhooks_are_bounded_and_keep_the_secret_that_they_were_made_with() {
    let mut world = World::new();
    let ask = |world: &mut World, put: PutWebhook| world.ask(Command::PutWebhook(Box::new(put)));
    assert_eq!(ask(&mut world, put("p", "a")), Reply::WebhookPut { version: 1, created: true });
    let mut again = put("p", "a");
    again.secret = Secret(Bytes::from_static(&[8; 32]));
    assert_eq!(ask(&mut world, again.clone()), Reply::WebhookPut { version: 2, created: false });
    let kept = |world: &World| view::webhook(&world.rows, &name("p"), &name("a")).expect("it is there").secret.0;
    assert_eq!(kept(&world), Bytes::from_static(&[7; 32]));
    again.secret_is_made_up = false;
    ask(&mut world, again);
    assert_eq!(kept(&world), Bytes::from_static(&[8; 32]), "one that is given counts");
    for n in 1..limits::WEBHOOKS_OF_PROJECT_MAX {
        assert!(matches!(ask(&mut world, put("p", &format!("a{n}"))), Reply::WebhookPut { .. }));
    }
    assert_eq!(refusal(&ask(&mut world, put("p", "more"))), Some(Code::RateLimited));
    assert!(matches!(ask(&mut world, put("other", "a")), Reply::WebhookPut { created: true, .. }));
    let bad = [
        PutWebhook { url: "x".repeat(limits::WEBHOOK_URL_BYTES_MAX + 1), ..put("p", "a") },
        PutWebhook { events: vec![], ..put("p", "a") },
        PutWebhook { secret: Secret(Bytes::from_static(&[1; 23])), ..put("p", "a") },
    ];
    for bad in bad {
        assert_eq!(refusal(&ask(&mut world, bad)), Some(Code::InvalidArgument));
    }
    assert_eq!(view::webhooks_of(&world.rows, &name("p")).len(), limits::WEBHOOKS_OF_PROJECT_MAX as usize);
    let delete = || Command::DeleteWebhook { project: name("p"), name: name("a") };
    assert!(matches!(world.ask(delete()), Reply::Version(_)));
    assert_eq!(refusal(&world.ask(delete())), Some(Code::NotFound));
}

#[test]
fn a_webhook_that_changed_meanwhile_is_not_disabled() {
    let mut world = World::new();
    let ask = |world: &mut World| world.ask(Command::PutWebhook(Box::new(put("p", "a"))));
    ask(&mut world);
    ask(&mut world);
    let disable = |version| Command::DisableWebhook { project: name("p"), name: name("a"), version };
    world.ask(disable(1));
    let is_disabled = |world: &World| view::webhook(&world.rows, &name("p"), &name("a")).expect("there").disabled;
    assert!(!is_disabled(&world));
    world.ask(disable(2));
    assert!(is_disabled(&world));
}

#[test]
fn a_partition_keeps_the_newest_subscription() {
    let mut world = World::new();
    world.ask(set(Subscription { version: 5, ..subscription(&["job.dead"]) }));
    world.ask(set(Subscription { version: 4, ..subscription(&["*"]) }));
    let forget = |version| Command::ForgetWebhook { project: name("p"), name: name("hook"), version };
    world.ask(forget(4));
    assert_eq!(view::subscriptions(&world.rows)[0].version, 5);
    world.ask(forget(5));
    assert_eq!(view::subscriptions(&world.rows), []);
    world.add(|_| {});
    assert!(world.deliveries().is_empty());
}

#[test]
fn a_worker_of_a_project_cannot_end_the_delivery_that_a_node_holds() {
    for (rules, mut world) in (1..).zip(World::by_all_rules()) {
        world.ask(set(subscription(&["*"])));
        world.ask(Command::Enqueue(vec![new_job()]));
        let seq = world.lease_deliveries()[0];
        let ack = Command::Ack(vec![Ack { seq, token: world.job(seq).lease_token, result: None }]);
        world.run(&Envelope { scope: Some(name("p")), ..Envelope::plain(ack.clone()) });
        assert_eq!(world.job(seq).state == JobState::Leased, rules >= crate::rules::RESERVED_LEASES);
        world.ask(ack);
        assert_eq!(world.job(seq).state, JobState::Succeeded);
    }
}
