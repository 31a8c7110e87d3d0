//! `Work`: one worker's stream. Jobs go out for its credit (`deliveries`), and what it says of them is handed in (`batches`,
//! `calls`).

mod batches;
mod calls;
mod deliveries;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bravo_api::convert::leases::{self, Worker};
use bravo_api::convert::runs;
use bravo_api::problem::{named, status_of};
use bravo_api::proto::{self, work_request::Message as Asked, work_response::Message as Said};
use bravo_cluster::protocol::Delivery;
use bravo_model::{Code, Command, Name, Refusal};
use bravo_services::dispatch::streams::OpenStream;
use bravo_services::dispatch::{Card, Credit, Described, Dispatch, InLine, Profile, Undelivered};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::app::App;
use crate::auth::KEY_EVERY;
use crate::call::Call;
use crate::service::readiness;
use batches::{Batch, Batches};

/// What goes to the worker.
pub(super) type Answers = ReceiverStream<Result<proto::WorkResponse, Status>>;

/// Messages between this task and the connection.
const OUT_MAX: usize = 4;
/// A worker that does not read for this long is cut off.
const UNREAD_MAX: Duration = Duration::from_secs(30);
/// Longest wait for the hello.
const HELLO_MAX: Duration = Duration::from_secs(10);
/// Jobs that stand in line or on their way to the worker.
const WINDOW_JOBS: u32 = 2_048;

/// Takes the hello and starts the stream's task.
pub(super) async fn open(
    app: Arc<App>,
    call: Call,
    mut asks: Streaming<proto::WorkRequest>,
) -> Result<Answers, Status> {
    let (out, answers) = mpsc::channel(OUT_MAX);
    tokio::spawn(async move {
        let hello = tokio::time::timeout(HELLO_MAX, hello(&mut asks)).await;
        let late = || Err(status_of(Refusal::new(Code::DeadlineExceeded, "no hello came")));
        match hello.unwrap_or_else(|_| late()) {
            Ok(worker) => Session::new(app, call, worker, out).run(asks).await,
            Err(status) => drop(out.send(Err(status)).await),
        }
    });
    Ok(ReceiverStream::new(answers))
}

async fn hello(asks: &mut Streaming<proto::WorkRequest>) -> Result<Worker, Status> {
    match asks.message().await?.and_then(|ask| ask.message) {
        Some(Asked::Hello(hello)) => leases::hello(hello).map_err(status_of),
        _ => Err(status_of(Refusal::new(Code::InvalidArgument, "hello: the first message of a stream"))),
    }
}

/// Why a stream ends.
enum End {
    /// The worker left, or does not read.
    Gone,
    /// The worker is told.
    Refused(Refusal),
    /// It sent what cannot be read; it is told if it is still there.
    Unread(Status),
}

impl From<Refusal> for End {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

struct Session {
    app: Arc<App>,
    call: Call,
    worker: Worker,
    out: mpsc::Sender<Result<proto::WorkResponse, Status>>,
    /// Credit that does not stand in line yet.
    reserve: u32,
    /// Credit that stands in line or is on its way as jobs.
    exposed: u32,
    credit: Arc<Credit>,
    card: Arc<Card>,
    profile: Arc<Profile>,
    lines: Vec<(Name, Arc<InLine>)>,
    sender: mpsc::Sender<Delivery>,
    deliveries: mpsc::Receiver<Delivery>,
    opened: OpenStream,
    batches: Batches,
    in_flight: u32,
    /// What is to be said when no job can come any more.
    farewells: VecDeque<Said>,
}

impl Session {
    fn new(app: Arc<App>, call: Call, worker: Worker, out: mpsc::Sender<Result<proto::WorkResponse, Status>>) -> Self {
        let (sender, deliveries) = mpsc::channel(WINDOW_JOBS as usize);
        let Worker { id, queues, capacity, in_flight, .. } = &worker;
        let described = Described {
            agent_type: worker.agent_type.clone(),
            capacity: Some(*capacity),
            weight: worker.weight,
            labels: worker.labels.clone(),
            project: call.caller.project.clone(),
        };
        let profile = Profile { project: described.project.clone(), labels: worker.labels.clone() };
        let Dispatch { workers, balance, .. } = &*app.dispatch;
        let card = workers.hello(id, queues, *in_flight, described);
        balance.came(workers, None);
        Self {
            lines: worker.queues.iter().map(|queue| (queue.clone(), Arc::default())).collect(),
            in_flight: worker.in_flight,
            opened: app.dispatch.streams.open(id, call.caller.project.as_ref()),
            card,
            profile: Arc::new(profile),
            batches: Batches::new(&app, &call),
            app,
            call,
            worker,
            out,
            reserve: 0,
            exposed: 0,
            credit: Credit::remote(),
            sender,
            deliveries,
            farewells: VecDeque::new(),
        }
    }

    async fn run(mut self, asks: Streaming<proto::WorkRequest>) {
        let why = match self.serve(asks).await {
            Err(End::Refused(refusal)) => Some(status_of(refusal)),
            Err(End::Unread(status)) => Some(named(status)),
            Ok(()) | Err(End::Gone) => None,
        };
        self.app.dispatch.workers.bye(&self.card);
        // What was leased for it and not sent goes to others.
        self.credit.close();
        self.deliveries.close();
        let mut leased = Undelivered::new(&self.app.dispatch);
        while let Ok(delivery) = self.deliveries.try_recv() {
            leased.add(delivery);
        }
        drop(leased);
        if let Some(why) = why {
            // What came before it is answered.
            while let Some((said, _)) = self.batches.next().await
                && self.say(said).await.is_ok()
            {}
            let _ = tokio::time::timeout(UNREAD_MAX, self.out.send(Err(why))).await;
        }
    }

    async fn serve(&mut self, mut asks: Streaming<proto::WorkRequest>) -> Result<(), End> {
        let drain = self.app.drain.clone();
        let (mut asking, mut leaving) = (true, false);
        let mut look_around = tokio::time::interval(KEY_EVERY);
        let mut was_cut_off = false;
        while asking || !self.batches.is_empty() || !self.farewells.is_empty() {
            tokio::select! {
                ask = asks.message(), if asking && self.batches.has_room() => match ask {
                    Ok(Some(ask)) => self.take(ask)?,
                    Ok(None) => {
                        asking = false;
                        self.credit.close();
                        self.leaves();
                    }
                    Err(status) => return Err(End::Unread(status)),
                },
                Some(delivery) = self.deliveries.recv() => self.deliver(delivery).await?,
                cancels = self.opened.cancels() => self.cancel(cancels).await?,
                Some((said, ended)) = self.batches.next(), if !self.batches.is_empty() => {
                    self.in_flight = self.in_flight.saturating_sub(ended);
                    self.report();
                    self.say(said).await?;
                }
                () = self.credit.settled() => self.stand_in_line(),
                _ = look_around.tick() => {
                    self.app.door.holds(&self.app.cluster, &self.call.caller)?;
                    // An election is over by the second look.
                    let is_cut_off = readiness::is_cut_off(&self.app);
                    if std::mem::replace(&mut was_cut_off, is_cut_off) && is_cut_off {
                        return Err(readiness::cut_off().into());
                    }
                }
                () = drain.cancelled(), if !leaving => {
                    leaving = true;
                    self.farewell(Said::GoAway(proto::GoAway { reason: "this node is stopping".into() }));
                }
                () = self.out.closed() => return Err(End::Gone),
            }
            self.say_farewells().await?;
        }
        Ok(())
    }

    /// One message of the worker.
    fn take(&mut self, ask: proto::WorkRequest) -> Result<(), End> {
        match ask.message {
            Some(Asked::Credit(credit)) => {
                self.reserve = self.reserve.saturating_add(credit.n);
                self.stand_in_line();
            }
            Some(Asked::Ack(batch)) => {
                self.batches.add(batch.sequence, leases::acks(batch.acks)?, Command::Ack, Batch::ENDS);
            }
            Some(Asked::Nack(batch)) => {
                self.batches.add(batch.sequence, leases::nacks(batch.nacks)?, Command::Nack, Batch::ENDS);
            }
            Some(Asked::Extend(batch)) => {
                self.batches.add(batch.sequence, leases::extends(batch.leases)?, Command::Extend, Batch::GOES_ON);
            }
            Some(Asked::Journal(batch)) => {
                self.batches.add(batch.sequence, runs::journals(batch.journals)?, Command::Journal, Batch::JOURNALS);
            }
            Some(Asked::Park(batch)) => {
                self.batches.add(batch.sequence, runs::parks(batch.parks)?, Command::Park, Batch::PARKS);
            }
            Some(Asked::Call(call)) => self.batches.call(call),
            Some(Asked::Stop(stop)) => {
                self.farewell(Said::Stopped(proto::Stopped {}));
                if !stop.moves {
                    self.leaves();
                }
            }
            Some(Asked::Hello(_)) => return Err(Refusal::new(Code::InvalidArgument, "hello: only once").into()),
            None => return Err(Refusal::new(Code::InvalidArgument, "a message of a kind that is not known").into()),
        }
        self.report();
        Ok(())
    }

    async fn say(&mut self, message: Said) -> Result<(), End> {
        let send = self.out.send(Ok(proto::WorkResponse { message: Some(message) }));
        match tokio::time::timeout(UNREAD_MAX, send).await {
            Ok(Ok(())) => Ok(()),
            _ => Err(End::Gone),
        }
    }
}
