#include "tests/simulation/workloads/world_session_reads.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

size_t PositionAt(const KeyHistory& history, uint64_t step) {
  size_t at = history.size() - 1;
  while (history[at].step > step) --at;
  return at;
}

// A touch keeps the version, so only its own client is sure to see it.
size_t BeforeTouches(const KeyHistory& history, size_t at) {
  while (history[at].kind == kv::WatchEvent::Kind::kTouched) --at;
  return at;
}

// The size of the history if the key has not had this value since `floor`.
size_t FirstShown(const KeyHistory& history, size_t floor,
                  const kv::Result& result) {
  const ModelValue got{result.found ? result.version : 0, result.value,
                       result.expiry, result.type};
  while (floor < history.size() && history[floor].after != got) ++floor;
  return floor;
}

std::vector<std::string> KeysShownBy(const kv::Request& request,
                                     const kv::Result& result) {
  if (!request.IsTransaction()) return {request.key};
  const kv::Transaction transaction = *request.As<kv::Transaction>();
  const std::vector<kv::Step>& steps =
      transaction.branches[result.swapped ? kv::kThen : kv::kElse];
  std::vector<std::string> keys;
  keys.reserve(steps.size() + transaction.comparisons.size());
  for (const kv::Step& step : steps) keys.push_back(step.key);
  for (const kv::Comparison& one : transaction.comparisons)
    keys.push_back(one.key);
  return keys;
}

}  // namespace

SimClient* SessionReads::DrawClient() {
  return world_->clients()[random_.Below(world_->clients().size())].get();
}

SessionReads::Floors& SessionReads::FloorsOf(const SimClient* client) {
  return floors_[{client, client->life()}];
}

void SessionReads::Raise(const SimClient* client, const std::string& key,
                         size_t floor) {
  size_t& known = FloorsOf(client)[key];
  known = std::max(known, floor);
}

void SessionReads::OnEnd(SimClient* client, const Model::Call& call,
                         const kv::Result& result) {
  const kv::Request& request = call.request;
  if (!result.ok() || request.stale || request.IsScan()) return;
  const std::vector<std::string> keys = KeysShownBy(request, result);
  for (const std::string& key : keys) {
    const KeyHistory& history = model_.HistoryOf(key);
    size_t at = PositionAt(history, std::max(call.step, call.start_step));
    if (request.action == kv::Action::kGet)
      at = FirstShown(history, at, result);
    if (at == history.size()) return;  // the model has failed the run
    const bool wrote = call.step != 0 && history[at].step == call.step;
    Raise(client, key, wrote ? at : BeforeTouches(history, at));
  }
  if (keys.empty() || random_.Chance(1, 3)) return;
  // Another client has a lower floor, which only its session reads raise.
  SimClient* const reader = random_.Chance(1, 2) ? client : DrawClient();
  if (random_.Chance(1, 4)) HandOver(client, reader);
  Read({reader, keys[random_.Below(keys.size())], random_.Between(2, 8)});
}

void SessionReads::OnStored(const std::string& key) {
  if (random_.Chance(2, 3)) return;
  // Not within the step of a server.
  world_->queue().Add(world_->now(), [this, key] {
    Read({DrawClient(), key, 6, /*pauses=*/false});
  });
}

void SessionReads::HandOver(SimClient* from, SimClient* to) {
  if (from == to || from->read_token() == nullptr ||
      to->read_token() == nullptr) {
    return;
  }
  const absl::Status status =
      to->read_token()->Import(from->read_token()->Export());
  if (!status.ok())
    return world_->checks().Fail(absl::StrCat("P29 ", status.ToString()));
  for (const auto& [key, floor] : FloorsOf(from)) Raise(to, key, floor);
  ++world_->result().handovers;
}

void SessionReads::Read(Series series) {
  if (stopping_ || series.left == 0) return;
  kv::Request get;
  get.action = kv::Action::kGet;
  get.key = series.key;
  get.stale = true;
  get.at_least = series.at_least;
  SimClient* const client = series.client;
  const size_t floor = std::max(series.floor, FloorsOf(client)[series.key]);
  client->Execute(std::move(get), nullptr,
                  [this, series = std::move(series), floor,
                   life = client->life()](const kv::Result& result) {
                    world_->journal().Note("session read",
                                           static_cast<uint64_t>(result.code),
                                           result.version, result.read_floor);
                    const size_t shown = Check(series.key, floor, result);
                    if (result.ok() && life == series.client->life())
                      Continue(series, shown, result);
                  });
}

size_t SessionReads::Check(const std::string& key, size_t floor,
                           const kv::Result& result) {
  if (IsUnexpected(result.code)) {
    world_->checks().Fail(
        absl::StrCat("P29 a session read fails: ", result.message));
  }
  if (!result.ok()) return 0;
  const KeyHistory& history = model_.HistoryOf(key);
  const size_t shown = FirstShown(history, floor, result);
  if (shown < history.size()) return BeforeTouches(history, shown);
  world_->checks().Fail(absl::StrCat(
      "P29 a session read of ", key, " goes back from ",
      history[floor].after.Describe(), " to ",
      ModelValue{result.version, result.value, result.expiry, result.type}
          .Describe()));
  return 0;
}

void SessionReads::Continue(Series series, size_t shown,
                            const kv::Result& result) {
  Raise(series.client, series.key, shown);
  Series next{series.client, std::move(series.key), series.left - 1,
              series.pauses};
  const uint64_t lot = random_.Below(8);
  if (lot < 2) next.client = DrawClient();
  if (lot == 0) HandOver(series.client, next.client);
  if (lot == 1) {
    next.at_least = std::max(result.version, result.read_floor);
    next.floor = shown;
  }
  if (!next.pauses || random_.Chance(1, 3)) return Read(std::move(next));
  // Followers have mostly caught up by then.
  world_->queue().Add(world_->now() + random_.Below(300) * kMillisecond,
                      [this, next = std::move(next)] { Read(next); });
}

}  // namespace kv739::world
