#include "tests/simulation/large/large_cluster.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv/directory/directory.h"
#include "kv/directory/map_epoch.h"
#include "tests/simulation/large/large_server.h"

namespace kv739::world {
namespace {

constexpr size_t kKeptMaps = 64;

std::string ZoneName(int zone) { return absl::StrCat("zone-", zone); }

kv::ServerLine LineOf(size_t number) {
  return {.address = {absl::StrCat("kv739-", number, ".example.com"), 50051},
          .metrics_port = 9090,
          .http_port = 8080,
          .zone = ZoneName(static_cast<int>(number % LargeCluster::kZones))};
}

class Callback final : public server::ReplySink {
 public:
  explicit Callback(std::function<void(const kv::Result&)> done)
      : done_(std::move(done)) {}
  void Deliver(kv::Result result) override { done_(result); }
  void Flush() override {}

 private:
  const std::function<void(const kv::Result&)> done_;
};

}  // namespace

LargeCluster::LargeCluster(int servers, uint32_t group_size) {
  file_.group_size = group_size;
  for (int n = 0; n < servers; ++n) file_.servers.push_back(LineOf(n));
  newest_ = first_ =
      std::make_shared<const kv::ClusterMap>(kv::InitialClusterMap(file_));
  for (int n = 0; n < servers; ++n) AddServer();
}

LargeCluster::~LargeCluster() {
  queue_.Clear();
  servers_.clear();
  killed_.clear();
}

void LargeCluster::AddServer() {
  servers_.emplace_back();
  Launch(servers_.size() - 1, SimDirectory(++disks_), /*new_cluster=*/false);
}

void LargeCluster::Launch(size_t number, SimDirectory directory,
                          bool new_cluster) {
  const kv::ServerLine line = LineOf(number);
  server::StartOptions options{.cluster = file_, .listen = line.address};
  options.new_cluster = new_cluster;
  options.join = number >= file_.servers.size();
  if (options.join) options.cluster.servers.resize(options.cluster.group_size);
  by_host_[line.address.host] = number;
  servers_[number] = std::make_unique<Server>(this, line, std::move(directory));
  servers_[number]->Start(std::move(options));
}

void LargeCluster::Kill(int number) { servers_[number]->Kill(); }

void LargeCluster::Restart(int number, bool new_disk, bool new_cluster) {
  const Server& old = *killed_.emplace_back(std::move(servers_[number]));
  KV739_KV_CHECK(new_disk || !old.directory().initialized(),
                 "the store of a killed server is not kept");
  Launch(number, new_disk ? SimDirectory(++disks_) : old.directory(),
         new_cluster);
}

void LargeCluster::IsolateServer(int number, bool isolated) {
  servers_[number]->Isolate(isolated);
}

void LargeCluster::AfterReplies(int number, int replies,
                                std::function<void()> event) {
  servers_[number]->AfterReplies(replies, std::move(event));
}

bool LargeCluster::Serves(int number) const {
  return servers_[number]->host() != nullptr;
}

int LargeCluster::CountServing() const {
  return std::ranges::count_if(
      servers_, [](const auto& server) { return server->host() != nullptr; });
}

bool LargeCluster::HasNewId(int number) const {
  const SimDirectory& directory = servers_[number]->directory();
  return directory.has_identity() &&
         directory.identity().node != first_->nodes[number].id;
}

void LargeCluster::Isolate(int zone, bool isolated) {
  for (const auto& server : servers_) {
    if (server->info().zone == ZoneName(zone)) server->Isolate(isolated);
  }
}

bool LargeCluster::RunUntil(uint64_t seconds,
                            const std::function<bool()>& done) {
  const uint64_t end = now() + seconds * kSecond;
  while (!done()) {
    if (now() >= end) return false;
    const uint64_t next = now() + 100 * kMillisecond;
    while (!queue_.empty() && queue_.next_time() <= next) queue_.Take()();
    queue_.PassTo(next);
  }
  return true;
}

LargeCluster::Server* LargeCluster::Find(raft::NodeId id) const {
  const auto found = by_id_.find(id);
  return found == by_id_.end() ? nullptr : found->second;
}

LargeCluster::Server* LargeCluster::LeaderOf(raft::GroupId group) const {
  for (const raft::NodeId id : newest_->FindGroup(group)->members) {
    Server* const server = Find(id);
    if (server != nullptr && !server->isolated() &&
        server->host()->LeaderOf(group) == id) {
      return server;
    }
  }
  return nullptr;
}

// `done` is called at most once, and only for a success.
void LargeCluster::Call(kv::Action action, const std::string& key,
                        std::function<void(const kv::Result&)> done) {
  Server* const leader = LeaderOf(newest_->OwnerOf(newest_->SlotOf(key)));
  if (leader == nullptr) return;
  std::vector<server::Operation> operations(1);
  operations[0].action = action;
  operations[0].key = key;
  if (action == kv::Action::kPut) operations[0].value = key;
  operations[0].sink = std::make_shared<Callback>(
      [done = std::move(done)](const kv::Result& result) {
        if (result.ok()) done(result);
      });
  leader->host()->Submit(std::move(operations));
}

bool LargeCluster::WriteEverywhere() {
  std::set<raft::GroupId> groups(newest_->slots.begin(), newest_->slots.end());
  const size_t expected = written_.size() + groups.size();
  while (!groups.empty()) {
    const std::string key = absl::StrCat("key-", next_key_++);
    if (groups.erase(newest_->OwnerOf(newest_->SlotOf(key))) == 0) continue;
    Call(kv::Action::kPut, key,
         [this, key](const kv::Result& /*any*/) { written_.push_back(key); });
  }
  return RunUntil(1, [&] { return written_.size() >= expected; });
}

bool LargeCluster::ReadEverything() {
  const auto missing = std::make_shared<size_t>(written_.size());
  for (const std::string& key : written_) {
    Call(kv::Action::kGet, key, [key, missing](const kv::Result& result) {
      KV739_KV_CHECK(result.value == key, "an acknowledged write is lost");
      --*missing;
    });
  }
  return RunUntil(1, [&] { return *missing == 0; });
}

bool LargeCluster::AllHaveNewestMap() const {
  return std::ranges::all_of(servers_, [this](const auto& server) {
    return server->host() != nullptr &&
           server->maps()->epoch() == newest_->epoch;
  });
}

LargeCluster::Map LargeCluster::Decode(const std::string& encoded) {
  if (decoded_.size() > kKeptMaps) decoded_.erase(decoded_.begin());
  Map& map = decoded_[*kv::DecodeMapEpoch(encoded)];
  if (map == nullptr) {
    map =
        std::make_shared<const kv::ClusterMap>(*kv::DecodeClusterMap(encoded));
  }
  return map;
}

std::vector<Traffic> LargeCluster::TakeTraffic() {
  std::vector<Traffic> traffic;
  traffic.reserve(servers_.size());
  for (const auto& server : servers_) traffic.push_back(server->TakeTraffic());
  return traffic;
}

size_t LargeCluster::CountConnections() const {
  size_t ends = 0;
  for (const auto& server : servers_) ends += server->links();
  return ends / 2;
}

}  // namespace kv739::world
