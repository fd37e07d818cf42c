#include "tests/simulation/faults/world_addresses.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "tests/simulation/machine/sim_clients.h"
#include "tests/simulation/machine/sim_server.h"
#include "tests/simulation/world.h"

namespace kv739::world {
namespace {

class AddressChanges : public Workload {
 public:
  AddressChanges(World* world, uint64_t seed) : Workload(world, seed, "P55") {
    running_ = 0;
  }

  void Start() override {
    After(3 * kSecond, [this] { MoveSome(); });
    After(2 * kSecond, [this] { AnnounceCopy(); });
  }

  std::string Recover() override {
    for (const auto& server : world_->servers()) {
      if (!HasArrived(*server)) {
        return absl::StrCat("server ", server->index(), " does not arrive at ",
                            server->address().ToString());
      }
    }
    return "";
  }

 private:
  static bool HasArrived(const SimServer& server) {
    const SimDirectory& directory = server.directory();
    return directory.saved_map() != nullptr &&
           directory.saved_map()->stores_files() &&
           directory.identity().address == server.address().ToString();
  }

  // An operator lets a server's move end before its next one, and restarts it
  // so that it reads the others' new addresses.
  void MoveSome() {
    if (world_->calm()) return;
    const bool all_have_arrived = Recover().empty();
    if (all_have_arrived && random_.Chance(1, 2)) return TakeCopy();
    After(random_.Between(3, 12) * kSecond, [this] { MoveSome(); });
    const bool all = random_.Chance(1, 2);
    ++rounds_;
    for (const auto& server : world_->servers()) {
      const bool has_arrived = HasArrived(*server);
      if (has_arrived && !all && !random_.Chance(1, 3)) continue;
      server->Crash(/*power_loss=*/random_.Chance(1, 2),
                    random_.Between(200, 4'000) * kMillisecond);
      if (has_arrived) Rename(server.get());
    }
    TellClients();
  }

  void Rename(SimServer* server) {
    world_->journal().Note("new address", server->index(), rounds_);
    world_->Rename(server, absl::StrCat("net", rounds_));
    ++world_->result().address_changes;
  }

  void TellClients() {
    After(random_.Between(0, 3'000) * kMillisecond, [this] {
      for (const auto& client : world_->clients()) client->ReadFileAgain();
    });
  }

  // The copy is of a running server. Some others then stop, and miss the same
  // writes as the copy.
  void TakeCopy() {
    const auto& servers = world_->servers();
    SimServer* const original = servers[random_.Below(servers.size())].get();
    original->TakeCopy();
    const uint64_t age = random_.Between(500, 3'000) * kMillisecond;
    for (const auto& server : servers) {
      if (server.get() == original || random_.Chance(1, 2)) continue;
      server->Crash(/*power_loss=*/false, age);
    }
    After(age - kMillisecond, [this, original] { MoveCopy(original); });
  }

  // The servers that have those writes may stop too, or be paused.
  void MoveCopy(SimServer* original) {
    if (world_->calm()) return;
    After(random_.Between(6, 12) * kSecond, [this] { MoveSome(); });
    ++rounds_;
    const uint64_t fate = random_.Below(4);
    for (const auto& server : world_->servers()) {
      const uint64_t away = random_.Between(2'000, 6'000) * kMillisecond;
      if (server.get() == original || fate == 0) continue;
      fate == 1 ? server->Pause(away)
                : server->Crash(/*power_loss=*/false, away);
    }
    original->Crash(/*power_loss=*/false, 200 * kMillisecond);
    if (!original->PutCopyBack()) return Fail("a copy cannot be read");
    ++world_->result().copies_moved;
    Rename(original);
    TellClients();
  }

  void AnnounceCopy() {
    if (world_->calm()) return;
    After(kSecond, [this] { AnnounceCopy(); });
    const auto& servers = world_->servers();
    SimServer* const member = servers[random_.Below(servers.size())].get();
    SimServer* const peer = servers[random_.Below(servers.size())].get();
    if (!member->running() || !peer->running() || peer->paused() ||
        !world_->net().Connected(peer->index(), member->id())) {
      return;
    }
    peer->Deliver([this, member, peer] {
      if (peer->FollowMove(member, {"copy", member->address().port})) {
        Fail(absl::StrCat("server ", peer->index(), " follows a copy of ",
                          member->index()));
      }
      ++world_->result().copies_rejected;
    });
  }

  uint64_t rounds_ = 0;
};

}  // namespace

std::unique_ptr<Workload> NewAddressChanges(World* world, uint64_t seed) {
  return std::make_unique<AddressChanges>(world, seed);
}

}  // namespace kv739::world
