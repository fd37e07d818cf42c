#include "tests/simulation/workloads/world_workload.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/request/unknown_write.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/workloads/world_applications.h"
#include "tests/simulation/world.h"

namespace kv739::world {

namespace {

// The answer says nothing about the keys.
bool OnlyReserves(const kv::Request& request, const kv::Result& result) {
  using enum kv::Extension::Reserve;
  const kv::Extension::Reserve mode = request.reserve();
  return mode == kRenew || mode == kRelease ||
         ((mode == kWait || mode == kTry) && result.ok() &&
          !result.transaction->succeeded);
}

}  // namespace

void Workload::Fail(const std::string& what) {
  world_->checks().Fail(absl::StrCat(property_, " ", what));
}

Model& Workload::model() const { return world_->applications()->model(); }

SimClient* Workload::DrawClient() {
  return world_->clients()[random_.Below(world_->clients().size())].get();
}

void Workload::After(uint64_t nanos, Task task) {
  world_->queue().Add(world_->now() + nanos, std::move(task));
}

void Workload::Think(uint64_t most_ms, Task task) {
  const uint64_t now_ms = world_->now() / kMillisecond;
  uint64_t at_ms = now_ms + most_ms -
                   (random_.Chance(1, 2) ? now_ms : random_.Next()) % most_ms;
  const uint64_t left = Profile::kLullPeriodMs - at_ms % Profile::kLullPeriodMs;
  if (!stopping_ && left < world_->profile().lull_ms) at_ms += left;
  world_->queue().Add(at_ms * kMillisecond, std::move(task));
}

// The model sees a large transaction as a whole, with its last request.
void Workload::ExecutePiece(SimClient* client, const kv::Request& request,
                            uint64_t timeout_nanos, Done done) {
  client->Execute(
      request, nullptr,
      [this, request, done = std::move(done)](kv::Result result) {
        if (IsUnexpected(result.code)) Fail("a piece fails: " + result.message);
        if (result.ok() && result.transaction->succeeded) {
          const auto append = [](const auto& more, auto* all) {
            all->insert(all->end(), more.begin(), more.end());
          };
          const kv::Transaction& piece = *request.As<kv::Transaction>();
          Pieces& all = pieces_[request.extension->holder];
          append(piece.comparisons, &all.whole.comparisons);
          append(piece.branches[kv::kThen], &all.whole.branches[kv::kThen]);
          append(result.transaction->results, &all.results);
        }
        done({}, std::move(result));
      },
      timeout_nanos);
}

void Workload::Execute(SimClient* client, kv::Request request,
                       uint64_t timeout_nanos, Done done) {
  // These settle an unknown write (kv/request/unknown_write.h), or make a Redis
  // session wait until the cluster has opened. They change no key.
  if ((request.session != 0 &&
       request.key == kv::UnknownWrite().Settlement().key) ||
      (request.action == kv::Action::kGet && request.key == "k")) {
    return client->Execute(
        std::move(request), nullptr,
        [done = std::move(done)](kv::Result result) {
          done({}, std::move(result));
        },
        timeout_nanos);
  }
  model().AddPagesOf(request);
  if (request.reserve() == kv::Extension::Reserve::kPiece) {
    return ExecutePiece(client, request, timeout_nanos, std::move(done));
  }
  const Model::CallPointer call = model().Begin(request);
  if (request.IsOfPieces()) {
    Pieces all = std::move(pieces_.extract(request.extension->holder).mapped());
    call->request.SetBody(all.whole);
    call->piece_results = std::move(all.results);
  }
  // Redis's read that reserves does not confirm the leadership.
  using enum kv::Extension::Reserve;
  call->request.stale |= !request.TakesTurn() && (request.reserve() == kWait ||
                                                  request.reserve() == kTry);
  client->Execute(
      std::move(request),
      [this, call](const client::WriteIdentity& identity) {
        model().OnSent(call, identity.session, identity.sequence);
      },
      [this, call, done = std::move(done)](kv::Result result) {
        world_->journal().Note(
            property_, static_cast<uint64_t>(call->request.action),
            static_cast<uint64_t>(result.code), result.version);
        if ((call->request.HasKey() || call->request.IsTransaction()) &&
            !OnlyReserves(call->request, result)) {
          model().End(call.get(), result, result.code == kv::Code::kUnknown);
        }
        done(*call, std::move(result));
      },
      timeout_nanos);
}

}  // namespace kv739::world
