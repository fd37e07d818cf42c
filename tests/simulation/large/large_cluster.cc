#include "tests/simulation/large/large_cluster.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/strings/str_cat.h"
#include "kv/base/invariant.h"
#include "kv/directory/directory.h"
#include "kv/directory/map_epoch.h"
#include "server/join/first_start.h"
#include "tests/simulation/large/large_server.h"

namespace kv739::world {
namespace {

constexpr uint64_t kInquiryBytes = 200;
constexpr uint64_t kPausePerServer = 30 * kMillisecond;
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

LargeCluster::LargeCluster(int servers) {
  kv::ClusterFile file;
  for (int n = 0; n < servers; ++n) file.servers.push_back(LineOf(n));
  newest_ = first_ =
      std::make_shared<const kv::ClusterMap>(kv::InitialClusterMap(file));
  for (const kv::ServerLine& line : file.servers) {
    kv::NodeInfo info = *first_->FindNode(line.address);
    info.zone = line.zone;
    Server* const server =
        servers_.emplace_back(std::make_unique<Server>(this, info)).get();
    by_id_[info.id] = server;
  }
  // The first server asks all others twice, four at a time. They ask it in
  // turn.
  Server* const voucher = servers_.front().get();
  const uint64_t map_bytes = kv::EncodeClusterMap(*first_).size();
  for (const auto& server : servers_) {
    for (int round = 0; round < 2; ++round) {
      voucher->Count(kInquiryBytes);
      server->Count(kInquiryBytes + map_bytes, map_bytes);
    }
    server->Count(kInquiryBytes);
    voucher->Count(kInquiryBytes + map_bytes, map_bytes);
  }
  const uint64_t asking = 2 * servers_.size() * Server::kDelay;
  queue_.Add(asking, [this, voucher] { voucher->Start(first_); });
  for (size_t n = 1; n < servers_.size(); ++n) {
    const uint64_t pause = n * 7919 % servers_.size() * kPausePerServer;
    queue_.Add(asking + pause, [this, n] { Inquire(servers_[n].get()); });
  }
}

LargeCluster::~LargeCluster() {
  queue_.Clear();
  servers_.clear();
}

// As server/join/vouching.h, whose functions block.
void LargeCluster::Inquire(Server* server) {
  Server* const voucher = servers_.front().get();
  const Map map = voucher->maps()->Get();
  const uint64_t bytes = kv::EncodeClusterMap(*map).size();
  server->Count(kInquiryBytes);
  constexpr uint64_t kIncarnationBytes = 20;
  voucher->Count(kInquiryBytes + bytes + servers_.size() * kIncarnationBytes,
                 bytes);
  const absl::StatusOr<server::FirstStart> start = server::DecideFirstStart(
      *first_, server->info().address,
      {{voucher->info().address, server::InquiryReply{map}}},
      server::MayLack::kAnybody);
  KV739_KV_CHECK(start.ok() && start->kind == server::FirstStart::Kind::kBegin,
                 "a server of a new cluster does not begin");
  server->Start(start->map);
}

void LargeCluster::AddServer() {
  const kv::ServerLine line = LineOf(servers_.size());
  const kv::NodeInfo info{
      .id = raft::NodeId(servers_.size() * 0x9e3779b97f4a7c15),
      .address = line.address,
      .metrics_port = line.metrics_port,
      .http_port = line.http_port,
      .zone = line.zone};
  by_id_[info.id] =
      servers_.emplace_back(std::make_unique<Server>(this, info)).get();
  AskToJoin(servers_.back().get());
}

void LargeCluster::AskToJoin(Server* server) {
  const Map map = newest_;
  if (map->FindNode(server->info().id) != nullptr) return server->Start(map);
  if (Server* const leader = LeaderOf(kv::kDirectoryGroup)) {
    kv::NodeInfo node = server->info();
    node.zone.clear();  // it reports that later
    server->Count(kInquiryBytes);
    leader->host()->ProposeDirectoryChange(kv::AddNode{std::move(node)},
                                           [](const auto& /*answer*/) {});
  }
  queue_.Add(now() + 100 * kMillisecond, [this, server] { AskToJoin(server); });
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
  return by_id_.at(id);
}

LargeCluster::Server* LargeCluster::LeaderOf(raft::GroupId group) const {
  for (const raft::NodeId id : newest_->FindGroup(group)->members) {
    Server* const server = Find(id);
    if (server->host() != nullptr && !server->isolated() &&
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
