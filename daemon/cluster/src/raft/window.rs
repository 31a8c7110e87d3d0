//! How much is under way to one follower in one group. Both nodes have it in memory until it is answered.

use std::task::Poll;

use futures_util::stream::{self, FuturesOrdered};
use futures_util::{FutureExt, Stream, StreamExt};

const REQUESTS_MAX: usize = 32;
/// No further request is taken once they have so many bytes. That is two full reads of the log: one is sent while the
/// other is written.
const BYTES_MAX: usize = 8 << 20;

/// Takes requests, each with its bytes, while there is room, and gives their answers in the same order.
pub(super) fn answers<F: Future>(requests: impl Stream<Item = (usize, F)> + Unpin) -> impl Stream<Item = F::Output> {
    let (mut requests, mut under_way, mut bytes) = (requests.fuse(), FuturesOrdered::new(), 0);
    stream::poll_fn(move |context| {
        while under_way.len() < REQUESTS_MAX
            && bytes < BYTES_MAX
            && let Poll::Ready(Some((own, answer))) = requests.poll_next_unpin(context)
        {
            bytes += own;
            under_way.push_back(answer.map(move |answer| (own, answer)));
        }
        match under_way.poll_next_unpin(context) {
            Poll::Ready(Some((own, answer))) => {
                bytes -= own;
                Poll::Ready(Some(answer))
            }
            Poll::Ready(None) if requests.is_done() => Poll::Ready(None),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn requests_are_taken_until_they_are_too_many_or_too_large_and_each_answer_makes_room() {
        for (bytes, at_once) in [(10, REQUESTS_MAX), (BYTES_MAX / 2, 2), (BYTES_MAX / 2 - 1, 3), (5 * BYTES_MAX, 1)] {
            let taken = RefCell::new(Vec::new());
            let request = |_| {
                let (answer, answered) = oneshot::channel();
                taken.borrow_mut().push(answer);
                (bytes, answered)
            };
            let mut answers = answers(stream::iter(0..100).map(request));
            for number in 0..100 {
                assert_eq!(answers.next().now_or_never(), None);
                assert_eq!(taken.borrow().len(), at_once.min(100 - number));
                taken.borrow_mut().remove(0).send(number).unwrap();
                assert_eq!(answers.next().now_or_never(), Some(Some(Ok(number))));
            }
            assert_eq!(answers.next().now_or_never(), Some(None));
        }
    }

    #[test]
    fn answers_go_on_while_more_requests_may_come() {
        let mut answers = answers(stream::iter([(1, std::future::ready(7))]).chain(stream::pending()));
        assert_eq!([answers.next().now_or_never(), answers.next().now_or_never()], [Some(Some(7)), None]);
    }
}
