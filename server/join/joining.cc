#include "server/join/joining.h"

#include <algorithm>
#include <random>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "raft/planted.h"
#include "server/base/clock.h"
#include "server/base/identity_file.h"
#include "server/join/discovery.h"
#include "server/join/inquiries.h"
#include "server/join/joining_pause.h"
#include "server/join/server_names.h"
#include "server/join/single_server.h"
#include "server/join/vouching.h"
#include "server/log/logging.h"
#include "server/membership/map_file.h"
#include "server/os/bind_address.h"
#include "server/os/exit_code.h"
#include "server/os/local_address.h"

namespace kv739::server {
namespace {

constexpr uint16_t kFirstMetricsPort = 9090;
constexpr uint16_t kFirstHttpPort = 8080;

using Map = std::shared_ptr<const kv::ClusterMap>;

absl::Status Usage(const std::string& text) {
  return WithExit(absl::InvalidArgumentError(text), kExitUsage);
}
absl::Status WrongDirectory(const std::string& text) {
  return WithExit(absl::InvalidArgumentError(text), kExitDirectory);
}

// Not OK when the cluster is one for newer programs.
absl::Status CheckLevel(const std::vector<Asked>& asked) {
  for (const Asked& other : asked) {
    if (IsTooNew(other.reply.status())) return other.reply.status();
  }
  return absl::OkStatus();
}

// Not OK when a server on another host has responded, but the map calls a
// server "localhost" or the like, which would lead to this host.
absl::Status CheckNoLoopback(const kv::ClusterMap& map,
                             const std::vector<Asked>& asked) {
  const auto loopback =
      absl::c_find_if(map.nodes, [](const kv::NodeInfo& node) {
        return node.state != kv::NodeState::kLeft &&
               MeansLoopback(node.address);
      });
  if (loopback == map.nodes.end()) return absl::OkStatus();
  for (const Asked& other : asked) {
    if (!other.reply.ok() || IsLocalHost(other.server.host)) continue;
    return Usage(absl::StrCat(
        "cannot join from another host: the cluster has the address ",
        loopback->address.ToString(), ", which only its own host can reach. ",
        IsAlone(map, loopback->id)
            ? absl::StrCat("Restart that server on the same data with `kv739d "
                           "--single --listen ",
                           other.server.ToString(), "`")
            : "Replace its servers with ones that other hosts can reach, or "
              "restore a backup into a new cluster"));
  }
  return absl::OkStatus();
}

// For a list of one server that does not respond.
std::string SingleServerAdvice(const kv::ClusterFile& file) {
  if (file.servers.size() != 1) return "";
  const std::string server = file.servers.front().address.ToString();
  return absl::StrCat(
      ". Check that ", server, " is running",
      MeansLoopback(file.servers.front().address)
          ? ""
          : absl::StrCat("; a single server accepts other hosts only after "
                         "`kv739d --single --listen ",
                         server, "`"));
}

// The newest map of the running servers; asks again until there is one.
absl::StatusOr<Map> WaitForMap(const MembershipConfig& config,
                               const ServerQuestions& questions) {
  const absl::Time end = MonotonicTime() + config.deadline;
  absl::Time told = absl::InfinitePast();
  // A single server may be changing its address just now.
  absl::Time reject_at = absl::InfiniteFuture();
  Inquiries inquiries(config, questions);
  const std::vector<Asked>& asked = inquiries.asked();
  for (absl::Duration pause = kJoinPause;; pause = NextPause(pause)) {
    inquiries.AskSome();
    if (MonotonicTime() >= end) inquiries.AskSkipped();
    absl::Status known = CheckLevel(asked);
    if (!known.ok()) return known;
    absl::StatusOr<Map> map = NewestMap(asked);
    if (!map.ok()) return WithExit(map.status(), kExitUsage);
    const absl::Time now = MonotonicTime();
    if (*map != nullptr) {
      absl::Status usable = CheckNoLoopback(**map, asked);
      if (usable.ok()) return map;
      reject_at = std::min(reject_at, now + kFirstStartPatience);
      if (now >= reject_at) return usable;
      if (!PauseStart(config, usable.message())) return StartCancelled();
      continue;
    }
    if (now >= end) {
      return WithExit(absl::UnavailableError(absl::StrCat(
                          "no server in the cluster file responded within ",
                          absl::FormatDuration(config.deadline),
                          SingleServerAdvice(config.cluster))),
                      kExitFailure);
    }
    constexpr char kAlone[] =
        "no server in the cluster file has responded yet; retrying";
    if (now - told >= kJoinProgress) {
      LogInfo(EventType::kServer, kAlone, SingleServerAdvice(config.cluster));
      told = now;
    }
    if (!PauseStart(config, kAlone, pause)) return StartCancelled();
  }
}

// The first of `base`, ... that no server of the host uses, counting from the
// number of those that there are.
uint16_t FurtherPort(const kv::ClusterMap& map, const kv::Address& own,
                     uint16_t base, uint16_t kv::NodeInfo::*port) {
  std::vector<uint16_t> used;
  for (const kv::NodeInfo& node : map.nodes) {
    if (node.state != kv::NodeState::kLeft && node.address.host == own.host &&
        !(node.address == own)) {
      used.push_back(node.*port);
    }
  }
  // Clients and monitoring know the ports of the server that this one replaces.
  const kv::NodeInfo* replaced = map.FindNode(own);
  if (replaced != nullptr && replaced->*port != 0 &&
      !absl::c_linear_search(used, replaced->*port)) {
    return replaced->*port;
  }
  auto next = static_cast<uint16_t>(base + used.size());
  while (absl::c_linear_search(used, next)) ++next;
  return next;
}

class Beginner {
 public:
  Beginner(const MembershipConfig& config, const ServerQuestions& questions)
      : config_(config), questions_(questions) {
    ReadFile();
    id_of_file_ = file_map_->cluster_id;
  }

  absl::StatusOr<Membership> Run() {
    auto directory = DataDirectory::Open(config_.data_dir);
    if (!directory.ok()) return WithExit(directory.status(), kExitDirectory);
    result_.directory = *std::move(directory);
    absl::Status status =
        config_.discovery ? BeginByDns(*config_.discovery) : BeginByFile();
    if (!status.ok()) return status;
    FillIn();
    return std::move(result_);
  }

 private:
  const Identity& identity() const { return result_.directory->identity(); }
  std::string Directory() const {
    return absl::StrCat("the data directory ", config_.data_dir);
  }

  void ReadFile() {
    listen_ = config_.listen.ToString();
    file_map_ = std::make_shared<kv::ClusterMap>(
        kv::InitialClusterMap(config_.cluster));
    in_file_ = file_map_->FindNode(config_.listen);
  }

  // From here on the servers of the file have the names that `map` has for
  // them. False when these are others, or no other names.
  bool TakeNames(const kv::ClusterMap& map) {
    auto file = WithNamesOf(map, config_.cluster, questions_.addresses_of);
    if (!file) return false;
    for (size_t i = 0; i < file->servers.size(); ++i) {
      if (config_.cluster.servers[i].address == config_.listen) {
        config_.listen = file->servers[i].address;
        break;
      }
    }
    config_.cluster = *std::move(file);
    const std::string before = listen_;
    const uint64_t id = file_map_->cluster_id;
    ReadFile();
    if (file_map_->cluster_id == id) return false;
    LogInfo(
        EventType::kServer,
        "the cluster map and the cluster file use different server names; this "
        "server is ",
        listen_, before == listen_ ? "" : ", configured as " + before);
    return true;
  }

  absl::Status BeginByFile() {
    return result_.directory->has_identity() ? Resume() : BeginNew();
  }

  // The saved map, or else DNS, takes the place of the cluster file.
  absl::Status BeginByDns(const Discovery& discovery) {
    config_.metrics_port = in_file_->metrics_port;
    config_.http_port = in_file_->http_port;
    const bool used = result_.directory->has_identity();
    if (used) {
      const absl::StatusOr<Map> saved = ReadSaved();
      if (!saved.ok()) return saved.status();
      if (*saved != nullptr) UseFile(WithServersOf(**saved, config_.cluster));
      if (*saved != nullptr || identity().address != listen_) return Resume();
    }
    auto found = Discover(discovery, config_, questions_,
                          used && result_.directory->initialized());
    if (!found.ok()) return found.status();
    if (found->kind == Discovered::Kind::kFound) {
      UseFile(std::move(found->founders));
      return BeginByFile();
    }
    UseFile(WithServersOf(*found->map, config_.cluster));
    return used || in_file_ != nullptr ? BeginAgain(found->map)
                                       : BeginJoining(found->map);
  }

  void UseFile(kv::ClusterFile file) {
    config_.cluster = std::move(file);
    ReadFile();
  }

  // ---- a directory that has an identity ----

  absl::Status Resume() {
    const absl::StatusOr<Map> read = ReadSaved();
    if (!read.ok()) return read.status();
    const Map& saved = *read;
    if (saved != nullptr &&
        (identity().address != listen_ || !FileNamesAnother(*saved))) {
      TakeNames(*saved);
    }
    if (identity().address != listen_) {
      return WrongDirectory(absl::StrCat(
          Directory(), " belongs to server ", identity().address, ", not to ",
          listen_,
          kv::BeganAsSingle(identity().cluster_id, identity().node)
              ? "; it began as a single server, so start it without a cluster "
                "file, or use an empty data directory"
              : ""));
    }
    const bool same = file_map_->cluster_id == identity().cluster_id;
    Map newest = saved;
    if (newest == nullptr && same) newest = file_map_;
    const kv::NodeInfo* node =
        newest == nullptr ? nullptr : newest->FindNode(identity().node);
    if (!same && (saved != nullptr ? !FileNamesAnother(*saved)
                                   : result_.directory->initialized())) {
      return WrongDirectory(absl::StrCat(
          Directory(), " belongs to server ", identity().address,
          " of cluster ", FormatId(identity().cluster_id), ", not to cluster ",
          FormatId(file_map_->cluster_id), " of the cluster file",
          kv::BeganAsSingle(identity().cluster_id, identity().node)
              ? "; start it with --single, and add the other servers with "
                "--join"
          : saved == nullptr
              ? "; it has no usable cluster_map, so start it once with the "
                "cluster file that created its cluster"
              : ""));
    }
    // Cut off before anything was made but its identity.
    if (newest == nullptr && !result_.directory->initialized() &&
        in_file_ != nullptr && identity().node == in_file_->id) {
      return BeginNew();
    }
    if (node == nullptr) return ResumeUnknown();
    if (node->state == kv::NodeState::kLeft) return HasLeft(*newest);
    if (config_.join && in_file_ != nullptr && in_file_->id == node->id) {
      return WrongDirectory(absl::StrCat(
          Directory(), " is not empty: it belongs to ", listen_,
          ", one of the cluster's original servers; start it without --join"));
    }
    result_.map = newest;
    return absl::OkStatus();
  }

  // Null when there is none that can be used.
  absl::StatusOr<Map> ReadSaved() const {
    auto saved = ReadMapFile(result_.directory->map_path());
    if (IsTooNew(saved.status())) {
      return WrongDirectory(absl::StrCat(result_.directory->map_path(), ": ",
                                         saved.status().message()));
    }
    if (!saved.ok()) {
      LogWarn(EventType::kStorage, saved.status().message(),
              "; continuing without it");
      return nullptr;
    }
    if (*saved != nullptr && (*saved)->cluster_id != identity().cluster_id) {
      LogWarn(EventType::kStorage, result_.directory->map_path(),
              " belongs to another cluster; ignoring it");
      return nullptr;
    }
    return *saved;
  }

  bool FileNamesAnother(const kv::ClusterMap& map) const {
    return absl::c_any_of(config_.cluster.servers,
                          [&](const kv::ServerLine& line) {
                            return !(line.address == config_.listen) &&
                                   map.FindNode(line.address) != nullptr;
                          });
  }

  // No map here has the node: its joining was cut off, or the saved map is
  // gone. The others know.
  absl::Status ResumeUnknown() {
    const auto map = WaitForMap(config_, questions_);
    if (!map.ok()) return map.status();
    if ((*map)->cluster_id != identity().cluster_id) {
      return OfAnotherCluster((*map)->cluster_id);
    }
    result_.map = *map;
    const kv::NodeInfo* node = (*map)->FindNode(identity().node);
    if (node == nullptr && !result_.directory->initialized()) {
      LogInfo(EventType::kMembership, "resuming the interrupted join");
      result_.joining = true;
      return absl::OkStatus();
    }
    if (node == nullptr || node->state == kv::NodeState::kLeft) {
      return HasLeft(**map);
    }
    return WriteMapFile(result_.directory->map_path(), *result_.map);
  }

  absl::Status OfAnotherCluster(uint64_t theirs) const {
    return WrongDirectory(
        absl::StrCat(Directory(), " belongs to server ", identity().address,
                     " of cluster ", FormatId(identity().cluster_id),
                     "; the servers in the cluster file belong to cluster ",
                     FormatId(theirs)));
  }

  absl::Status HasLeft(const kv::ClusterMap& map) const {
    absl::Status status = WhyLeft(map);
    if (config_.on_removed) config_.on_removed(status.message());
    return status;
  }

  absl::Status WhyLeft(const kv::ClusterMap& map) const {
    if (map.recovery.order.IsLost(identity().node)) {
      return Usage(absl::StrCat(
          listen_,
          " was declared lost by a recovery, and its data is outdated; to add "
          "it again, start it with an empty data directory"));
    }
    if (config_.discovery) {
      return Usage(absl::StrCat(
          listen_, " has left the cluster; to add it again, delete ",
          config_.data_dir,
          " (on Kubernetes: its PersistentVolumeClaim and its pod)"));
    }
    return Usage(absl::StrCat(listen_, " (node ",
                              FormatId(identity().node.value()),
                              ") has left the cluster; to add it again, start "
                              "it with an empty data directory and --join"));
  }

  // ---- an empty directory ----

  absl::Status BeginNew() {
    if (config_.join) {
      const auto map = WaitForMap(config_, questions_);
      return map.ok() ? BeginJoining(*map) : map.status();
    }
    std::unique_ptr<Presence> presence;
    uint64_t reserved = 0;
    if (in_file_ != nullptr &&
        file_map_->nodes.size() > kv::kMostServersOfFullMesh) {
      const auto incarnation = result_.directory->ReserveIncarnation();
      if (!incarnation.ok())
        return WithExit(incarnation.status(), kExitDirectory);
      reserved = *incarnation;
    }
    if (in_file_ != nullptr && AwaitsVoucher(config_)) {
      auto opened = questions_.appear(*file_map_, reserved);
      if (!opened.ok()) return opened.status();
      presence = *std::move(opened);
      if (const auto reply = AwaitVoucher(config_, questions_, *file_map_,
                                          reserved, presence.get())) {
        return BeginAsFirst(reply->map, reply->vouched);
      }
    }
    const absl::Time began = MonotonicTime();
    absl::Time tell_at = began + kFirstWord;
    absl::Duration pause = kJoinPause;
    std::optional<Inquiries> inquiries(std::in_place, config_, questions_);
    inquiries->AskSome();
    ptrdiff_t most_replies = 0;
    for (;;) {
      const std::vector<Asked>& asked = inquiries->asked();
      absl::Status known = CheckLevel(asked);
      if (!known.ok()) return known;
      if (IsCancelled(config_)) return StartCancelled();
      const Map names = WhoseNames(*file_map_, config_.listen, asked);
      if (names != nullptr && TakeNames(*names)) {
        presence.reset();  // it says what the file says
        inquiries.emplace(config_, questions_).AskSome();
        continue;
      }
      const absl::Time now = MonotonicTime();
      const MayLack may_lack = now - began < kFirstStartPatience
                                   ? MayLack::kNobody
                               : config_.new_cluster ? MayLack::kAnybody
                                                     : MayLack::kSpares;
      const auto start = DecideFirstStart(*file_map_, config_.listen, asked,
                                          may_lack, reserved);
      const bool waits = start.ok() && start->kind == FirstStart::Kind::kWait;
      if (!waits && inquiries->AskSkipped()) continue;
      if (!start.ok()) return WithExit(start.status(), kExitUsage);
      if (!waits) {
        const PeerIncarnations vouched =
            Vouch(config_, questions_, *file_map_, reserved, asked);
        presence.reset();  // its port is needed
        if (config_.new_cluster &&
            absl::c_any_of(
                asked, [](const Asked& other) { return !other.reply.ok(); })) {
          LogWarn(
              EventType::kServer,
              "starting without the servers that did not respond, because of "
              "--new-cluster; omit that flag from now on");
        }
        return start->kind == FirstStart::Kind::kBegin
                   ? BeginAsFirst(start->map, vouched)
                   : BeginAgain(start->map);
      }
      if (presence == nullptr) {
        auto opened = questions_.appear(*file_map_, reserved);
        if (!opened.ok()) return opened.status();
        presence = *std::move(opened);
      }
      const std::string reason = config_.discovery
                                     ? WhyFounderWaits(*file_map_, asked)
                                     : start->reason;
      presence->Explain(reason);
      // No server is missing while more and more are starting.
      const auto replies = absl::c_count_if(
          asked, [](const Asked& other) { return other.reply.ok(); });
      if (replies > most_replies) {
        most_replies = replies;
        tell_at = std::max(tell_at, now + kFirstWord);
      }
      if (now >= tell_at) {
        LogWarn(EventType::kServer, "not started yet: ", reason);
        tell_at = now + kNextWord;
      }
      if (!PauseStart(config_, reason, pause)) return StartCancelled();
      pause = NextPause(pause);
      inquiries->AskSome();
    }
  }

  // One of the servers that the cluster begins with.
  absl::Status BeginAsFirst(const Map& map, const PeerIncarnations& vouched) {
    result_.map = map;
    if (!result_.directory->has_identity()) {
      absl::Status status = MakeIdentity(map->cluster_id, in_file_->id);
      if (!status.ok()) return status;
    } else if (identity().cluster_id != map->cluster_id) {
      return OfAnotherCluster(map->cluster_id);
    }
    result_.all_starting = !vouched.empty();
    if (result_.all_starting &&
        !KV739_PLANTED(M9_vouched_servers_are_forgotten)) {
      const absl::Status status = result_.directory->SaveVouched(vouched);
      if (!status.ok()) return WithExit(status, kExitDirectory);
    }
    if (map->cluster_id == id_of_file_) return absl::OkStatus();
    // The file would not tell the next start that this is its cluster.
    absl::Status status = WriteMapFile(result_.directory->map_path(), *map);
    return status.ok() ? status : WithExit(status, kExitDirectory);
  }

  // One whose data is lost.
  absl::Status BeginAgain(const Map& map) {
    if (result_.directory->has_identity()) return ResumeUnknown();
    LogWarn(
        EventType::kMembership, listen_,
        " may have run before, but its data directory is empty: joining as a "
        "new server that replaces the old one in its groups");
    return BeginJoining(map);
  }

  absl::Status BeginJoining(const Map& map) {
    result_.map = map;
    result_.joining = true;
    std::random_device device;
    raft::NodeId id;
    while (!id || map->FindNode(id) != nullptr) {
      id = raft::NodeId(uint64_t{device()} << 32 | uint64_t{device()});
    }
    return MakeIdentity(map->cluster_id, id);
  }

  absl::Status MakeIdentity(uint64_t cluster_id, raft::NodeId id) {
    absl::Status status =
        result_.directory->MakeIdentity(cluster_id, id, listen_);
    return status.ok() ? status : WithExit(status, kExitDirectory);
  }

  // ---- the rest of the result ----

  void FillIn() {
    const kv::NodeInfo* known = result_.map->FindNode(identity().node);
    kv::NodeInfo& self = result_.self;
    if (known != nullptr) self = *known;
    self.id = identity().node;
    self.address = config_.listen;
    if (in_file_ != nullptr) {
      self.metrics_port = in_file_->metrics_port;
      self.http_port = in_file_->http_port;
    } else if (known == nullptr) {
      self.metrics_port =
          config_.metrics_port != 0
              ? config_.metrics_port
              : FurtherPort(*result_.map, config_.listen, kFirstMetricsPort,
                            &kv::NodeInfo::metrics_port);
      self.http_port =
          config_.http_port != 0
              ? config_.http_port
              : FurtherPort(*result_.map, config_.listen, kFirstHttpPort,
                            &kv::NodeInfo::http_port);
    }
    // What a group began with is known from the file, or from a map that
    // nothing has changed yet. Who finds neither starts without the replica and
    // gets a snapshot.
    if (file_map_->cluster_id == identity().cluster_id) {
      result_.first = *file_map_;
    } else if (result_.map->epoch == 1) {
      result_.first = *result_.map;
    }
    std::erase_if(result_.first.groups, [&](const kv::GroupInfo& group) {
      const kv::GroupInfo* now = result_.map->FindGroup(group.id);
      return now == nullptr || !now->Concerns(self.id);
    });
  }

  MembershipConfig config_;
  const ServerQuestions& questions_;
  // Of config_.
  std::string listen_;
  Map file_map_;
  const kv::NodeInfo* in_file_ = nullptr;  // in file_map_; may be null
  uint64_t id_of_file_ = 0;                // with the names that it has
  Membership result_;
};

}  // namespace

absl::StatusOr<Membership> BeginMembership(const MembershipConfig& config,
                                           const ServerQuestions& questions) {
  if (config.single) return BeginSingle(config);
  return Beginner(config, questions).Run();
}

}  // namespace kv739::server
