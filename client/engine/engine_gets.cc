// Paces the gets of a group once they are slow. Their responses could otherwise
// queue for longer than their timeout, so that none of them arrives in time.
#include <utility>

#include "client/engine/engine.h"
#include "raft/planted.h"

namespace kv739::client {
namespace {

// The library's own reads never wait, and neither do those with a fixed route.
bool MayWait(const Operation& get) {
  const kv::Request& request = get.request;
  return !get.background && request.wait_ms == 0 && !request.to_group &&
         !request.InView();
}

}  // namespace

void Engine::BeginGet(const OperationPtr& get) {
  const GetQueueKey key = {get->group, get->request.stale};
  const auto found = get_queues_.find(key);
  if (found == get_queues_.end() || !MayWait(*get)) return Send(get);
  GetQueue& queue = found->second;
  const Instant left = get->deadline - now_;
  if (!queue.waiting.empty() &&
      queue.pacer.Rejects(kv::Pacer::kSmall, left, left / 3, now_)) {
    return RejectForBacklog(get);
  }
  get->identity.group = get->group;
  get->share = {kv::Pacer::kCostPerWrite + queue.value_bytes,
                kv::Pacer::kSmall};
  get->waiting = queue.waiting.insert(queue.waiting.end(), get);
  queue.pacer.Wait(get->share, now_);
  get->paced_at = now_;
  get->phase = Phase::kQueued;
  ArmNext(get);
  PumpGets(key);
}

void Engine::OnSlowGet(const Operation& get) {
  if (get.result.ok() && MayWait(get) &&
      !KV739_PLANTED(V6_gets_are_never_paced)) {
    get_queues_[{get.group, get.request.stale}].value_bytes =
        get.result.data_bytes();
  }
}

void Engine::EndPacedGet(const Operation& get, bool was_queued) {
  const GetQueueKey key = {get.identity.group, get.request.stale};
  GetQueue& queue = get_queues_.at(key);
  if (was_queued) {
    queue.pacer.Leave(get.share);
    queue.waiting.erase(get.waiting);
    return;
  }
  queue.pacer.End(get.share);
  if (get.result.ok()) {
    queue.value_bytes = (7 * queue.value_bytes + get.result.data_bytes()) / 8;
    queue.pacer.Drained(get.share);
    queue.pacer.Measure(get.share, get.pacer_mark, now_,
                        /*retried=*/get.tried_at != get.paced_at);
  }
  if (!queue.waiting.empty()) return PumpGets(key);
  if (queue.pacer.in_flight().total() == 0 && now_ - get.paced_at <= kSlowGet) {
    get_queues_.erase(key);
  }
}

void Engine::PumpGets(GetQueueKey key) {
  // A get that ends at once may remove the queue.
  while (!closed_ && get_queues_.contains(key)) {
    GetQueue& queue = get_queues_.at(key);
    if (queue.waiting.empty() || !queue.pacer.HasRoom(kv::Pacer::kSmall, now_))
      return;
    const OperationPtr get = queue.waiting.front();
    if (FinishIfAboutToExpire(get, &queue.pacer)) continue;
    queue.waiting.pop_front();
    queue.pacer.Leave(get->share);
    queue.pacer.Start(get->share, now_);
    get->phase = Phase::kNew;
    get->paced_at = now_;
    get->pacer_mark = queue.pacer.Begin();
    Send(get);
  }
}

}  // namespace kv739::client
