#include "tests/simulation/workloads/world_requests.h"

#include <memory>
#include <utility>

#include "absl/strings/match.h"
#include "server/rpc/propose_change.h"
#include "tests/simulation/machine/sim_net.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"
#include "tests/support/requests.h"

namespace kv739::world {
namespace {

class KeySink : public server::ReplySink {
 public:
  KeySink(std::vector<std::string> keys,
          std::function<void(const std::string&)> done)
      : keys_(std::move(keys)), done_(std::move(done)) {}
  void Deliver(kv::Result reply) override {
    if (done_) done_(keys_[reply.tag]);
  }
  void Flush() override {}

 private:
  const std::vector<std::string> keys_;  // by tag
  const std::function<void(const std::string&)> done_;
};

class ResultSink : public server::ReplySink {
 public:
  explicit ResultSink(std::function<void(kv::Result)> done)
      : done_(std::move(done)) {}
  void Deliver(kv::Result reply) override { done_(std::move(reply)); }
  void Flush() override {}

 private:
  const std::function<void(kv::Result)> done_;
};

void NoteAnswer(World* world, const server::DirectoryAnswer& answer) {
  world->journal().Note("change answered",
                        static_cast<uint64_t>(answer.status.code()));
}

Changes Checked(const kv::ClusterMap& map, Changes changes,
                const server::RoomReports& rooms) {
  if (!changes.ok()) return changes;
  if (changes->empty()) return absl::CancelledError("nothing to change");
  const auto after = kv::ApplyDirectoryChange(&map, changes->front());
  const absl::Status fits =
      after.ok() ? rooms.CheckPlan(map, *after) : after.status();
  return fits.ok() ? changes : Changes(fits);
}

// Follows the advice of a rejection for lack of space for a replica.
void EnlargeNamedDisk(World* world, absl::string_view rejection) {
  const auto map = world->NewestMap();
  if (map == nullptr) return;
  for (const kv::NodeInfo& node : map->nodes) {
    const SimServer* const server = world->FindServer(node.id);
    const std::string phrase = "can go to " + node.address.ToString() + ";";
    if (server != nullptr && absl::StrContains(rejection, phrase)) {
      world->EnlargeDisk(server->index());
    }
  }
}

}  // namespace

void ProposeChange(World* world, kv::DirectoryChange change) {
  SimServer* const leader = world->LeaderOf(kv::kDirectoryGroup);
  if (leader == nullptr) return;
  leader->Deliver([leader, world, change = std::move(change)] {
    leader->host()->ProposeDirectoryChange(
        change, [world](const server::DirectoryAnswer& answer) {
          NoteAnswer(world, answer);
        });
  });
}

void RequestChanges(World* world, AdminPlan plan,
                    std::function<void()> accepted) {
  SimServer* const leader = world->LeaderOf(kv::kDirectoryGroup);
  // A paused server would act on the request much later.
  if (leader == nullptr || leader->paused()) return;
  server::DirectoryParts parts;
  parts.is_there = [world, leader](raft::NodeId id) {
    return id == leader->id() || world->net().Connected(leader->index(), id);
  };
  parts.propose = [leader](const kv::DirectoryChange& change,
                           server::DirectoryDone done) {
    leader->host()->ProposeDirectoryChange(change, std::move(done));
  };
  leader->Deliver([&] {
    server::ChangeMembersInSteps(
        leader->host(), parts,
        [leader, plan = std::move(plan),
         is_there = parts.is_there](const kv::ClusterMap& map) {
          return Checked(map, plan(map, is_there), leader->host()->rooms());
        },
        [world, accepted = std::move(accepted)](
            const server::DirectoryAnswer& answer) {
          NoteAnswer(world, answer);
          if (world->calm()) EnlargeNamedDisk(world, answer.status.message());
          // Not within the step of this server.
          if (answer.status.ok() && accepted) {
            world->queue().Add(world->now(), accepted);
          }
        });
  });
}

void SubmitDirectly(SimServer* server, kv::Request request,
                    std::function<void(kv::Result)> done) {
  server->Deliver(
      [server, request = std::move(request), done = std::move(done)] {
        std::vector<server::Operation> operations;
        operations.push_back({request});
        operations.back().sink = std::make_shared<ResultSink>(done);
        operations.back().start_nanos = server->clock().MonotonicNanos();
        server->host()->Submit(std::move(operations));
      },
      /*of_client=*/true);
}

void PutDirectly(SimServer* server, std::vector<std::string> keys,
                 std::string value,
                 std::function<void(const std::string&)> done) {
  server->Deliver([server, keys = std::move(keys), value = std::move(value),
                   done = std::move(done)] {
    const auto sink = std::make_shared<KeySink>(keys, done);
    std::vector<server::Operation> puts(keys.size());
    for (size_t i = 0; i < keys.size(); ++i) {
      label::Set(&puts[i], label::kPut);
      puts[i].tag = i;
      puts[i].key = keys[i];
      puts[i].value = value;
      puts[i].sink = sink;
      puts[i].start_nanos = server->clock().MonotonicNanos();
    }
    server->host()->Submit(std::move(puts));
  });
}

}  // namespace kv739::world
