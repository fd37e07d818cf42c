#include "server/join/startup.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "raft/planted.h"
#include "server/join/single_server.h"
#include "server/membership/map_file.h"
#include "server/os/bind_address.h"
#include "server/os/exit_code.h"

namespace kv739::server {
namespace {

constexpr uint16_t kFirstMetricsPort = 9090;
constexpr uint16_t kFirstHttpPort = 8080;
// Servers that start together find each other within this time, so even those
// that a start can do without are waited for this long.
constexpr absl::Duration kFirstStartPatience = absl::Seconds(3);
// A server that only joins needs just one running server. Inquiring at all
// addresses in DNS would take a number of handshakes quadratic in the pods.
constexpr size_t kInquiriesOfJoiner = 2;

absl::Status Usage(absl::string_view text) {
  return WithExit(absl::InvalidArgumentError(text), kExitUsage);
}
absl::Status WrongDirectory(absl::string_view text) {
  return WithExit(absl::InvalidArgumentError(text), kExitDirectory);
}

// The voucher may be busy, and a TLS handshake that times out is wasted.
Inquiries AskPatiently(const std::vector<kv::Address>& servers,
                       const kv::Address& own) {
  return {servers, own, 3 * kLongInquireTimeout};
}

// Not OK when a server on another host has responded, but the map calls a
// server "localhost" or the like, which would lead to this host.
absl::Status CheckNoLoopback(const kv::ClusterMap& map,
                             const std::vector<Asked>& asked,
                             const Resolver& resolver) {
  const auto loopback =
      absl::c_find_if(map.nodes, [](const kv::NodeInfo& node) {
        return node.state != kv::NodeState::kLeft &&
               MeansLoopback(node.address);
      });
  if (loopback == map.nodes.end()) return absl::OkStatus();
  for (const Asked& other : asked) {
    if (!other.reply.ok() || resolver.is_local(other.server.host)) continue;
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

}  // namespace

Startup::Startup(StartOptions options, StoredIdentity stored,
                 raft::Random* random, Resolver resolver)
    : options_(std::move(options)),
      identity_(std::move(stored.identity)),
      initialized_(stored.initialized),
      saved_(std::move(stored.map)),
      random_(random),
      resolver_(std::move(resolver)),
      pacer_(random) {
  UseFile(options_.cluster);
  configured_cluster_id_ = file_map_->cluster_id;
}

StartStep Startup::Next(absl::Time now, StartEvent event) {
  now_ = now;
  if (auto* result = std::get_if<InquiryResult>(&event)) {
    if (IsTooNew(result->reply.status())) Fail(result->reply.status());
    inquiries_.Record(now, std::move(*result));
  }
  if (!step_.decision && inquiries_.round_is_over()) {
    switch (state_) {
      case State::kNothing:
        Open();
        break;
      case State::kDnsAnswer:
        OnDnsAnswer(std::get<kv::DnsAnswer>(event));
        break;
      case State::kServersInDns:
        OnServersInDns();
        break;
      case State::kIncarnation:
        OnIncarnation(std::get<ReservedIncarnation>(event).value);
        break;
      case State::kVoucher:
        OnVoucher();
        break;
      case State::kServersInFile:
        OnServersInFile();
        break;
      case State::kClusterMap:
        OnClusterMap();
        break;
    }
  }
  if (!step_.decision) step_.inquiries = inquiries_.Take();
  return std::exchange(step_, {});
}

// With --discover, the saved map or else DNS replaces the cluster file.
void Startup::Open() {
  if (!options_.discovery) return StartByFile();
  options_.metrics_port = in_file_->metrics_port;
  options_.http_port = in_file_->http_port;
  if (saved_ != nullptr) UseFile(WithServersOf(*saved_, options_.cluster));
  if (saved_ != nullptr || (identity_ && identity_->address != listen())) {
    return Resume();
  }
  // A server with data stays silent, so that no other server takes it for new.
  if (!initialized_) {
    Announce();
    if (!MayFound(*options_.discovery, options_.listen))
      step_.announce = StartStep::Announcement();
  }
  Enter(State::kDnsAnswer);
  step_.lookup = options_.discovery->name;
}

void Startup::StartByFile() { identity_ ? Resume() : StartEmpty(); }

// ---- DNS ----

void Startup::OnDnsAnswer(const kv::DnsAnswer& answer) {
  if (!answer.ok()) {
    step_.lookup = options_.discovery->name;
    return Wait(absl::StrCat("waiting for DNS: ", answer.status().message()),
                pacer_.NextPause());
  }
  std::vector<kv::Address> servers = *answer;
  if (!MayFound(*options_.discovery, options_.listen)) {
    std::erase(servers, options_.listen);
    while (servers.size() > kInquiriesOfJoiner) {
      servers.erase(servers.begin() + random_->Next() % servers.size());
    }
  }
  state_ = State::kServersInDns;
  inquiries_ = Inquiries(servers, options_.listen, kLongInquireTimeout);
}

void Startup::OnServersInDns() {
  if (inquiries_.AskSkipped()) return;
  Discovered found = DecideDiscovery(*options_.discovery, options_.cluster,
                                     inquiries_.asked());
  if (found.kind == Discovered::Kind::kWait) {
    state_ = State::kDnsAnswer;
    step_.lookup = options_.discovery->name;
    return Wait(std::move(found.reason), pacer_.NextPause());
  }
  Withdraw();
  if (found.kind == Discovered::Kind::kFound) {
    UseFile(std::move(found.founders));
    return StartByFile();
  }
  UseFile(WithServersOf(*found.map, options_.cluster));
  if (!identity_ && in_file_ == nullptr) return JoinAsNew(found.map);
  JoinAgain(found.map, "the cluster map has its address");
}

// ---- a directory that has an identity ----

void Startup::Resume() {
  const Identity& identity = identity_.value();
  if (saved_ != nullptr &&
      (identity.address != listen() || !FileNamesAnother(*saved_))) {
    TakeNames(*saved_);
  }
  KeepFirstChoicesOf(identity.cluster_id);
  const bool was_single = kv::BeganAsSingle(identity.cluster_id, identity.node);
  if (identity.address != listen()) {
    return Fail(WrongDirectory(absl::StrCat(
        Owner(), ", not to ", listen(),
        was_single ? "; it began as a single server, so start it without a "
                     "cluster file, or use an empty data directory"
                   : "")));
  }
  const bool same = file_map_->cluster_id == identity.cluster_id;
  if (!same &&
      (saved_ != nullptr ? !FileNamesAnother(*saved_) : initialized_)) {
    return Fail(WrongDirectory(absl::StrCat(
        Owner(), " of cluster ", FormatId(identity.cluster_id),
        ", not to cluster ", FormatId(file_map_->cluster_id),
        " of the cluster file",
        was_single
            ? "; start it with --single, and add the other servers with --join"
        : saved_ == nullptr
            ? "; it has no usable cluster_map, so start it once with the "
              "cluster file that created its cluster"
            : "")));
  }
  const Map newest = saved_ == nullptr && same ? file_map_ : saved_;
  const bool is_listed = in_file_ != nullptr && in_file_->id == identity.node;
  const kv::NodeInfo* node =
      newest == nullptr ? nullptr : newest->FindNode(identity.node);
  // The first start was interrupted when only the identity had been written.
  const bool is_empty = newest == nullptr && is_listed;
  // A join was interrupted, or the saved map is gone. The other servers know.
  if (node == nullptr && !is_empty) return AskServersInFile(State::kClusterMap);
  if (node != nullptr && node->state == kv::NodeState::kLeft) {
    return FailAsRemoved(*newest);
  }
  if (options_.join && is_listed) {
    return Fail(WrongDirectory(absl::StrCat(
        "the data directory ", options_.data_dir,
        " is not empty: it belongs to ", listen(),
        ", one of the cluster's original servers; start it without --join")));
  }
  if (is_empty) return StartEmpty();
  Decide(StartDecision::Kind::kResume, newest);
}

// `map` is that of the running servers.
void Startup::ResumeWith(const Map& map) {
  if (map->cluster_id != identity_.value().cluster_id) {
    return FailAsOtherCluster(map->cluster_id);
  }
  const kv::NodeInfo* node = map->FindNode(identity_.value().node);
  if (node == nullptr && !initialized_) {
    Note(LogLevel::kInfo, EventType::kMembership,
         "resuming the interrupted join");
    return Decide(StartDecision::Kind::kJoin, map);
  }
  if (node == nullptr || node->state == kv::NodeState::kLeft) {
    return FailAsRemoved(*map);
  }
  step_.map = map;
  Decide(StartDecision::Kind::kResume, map);
}

void Startup::OnClusterMap() {
  const bool is_late = now_ >= entered_at_ + options_.deadline;
  if (is_late && inquiries_.AskSkipped()) return;
  const absl::StatusOr<Map> map = NewestMap(inquiries_.asked());
  if (!map.ok()) return Fail(Usage(map.status().message()));
  if (*map != nullptr) {
    const absl::Status usable =
        CheckNoLoopback(**map, inquiries_.asked(), resolver_);
    if (usable.ok()) return identity_ ? ResumeWith(*map) : JoinAsNew(*map);
    // A single server may be changing its address just now.
    reject_at_ = std::min(reject_at_, now_ + kFirstStartPatience);
    if (now_ >= reject_at_) return Fail(usable);
    return WaitAndAskAgain(std::string(usable.message()));
  }
  const std::string advice = SingleServerAdvice(options_.cluster);
  if (is_late) {
    return Fail(absl::UnavailableError(
        absl::StrCat("no server in the cluster file responded within ",
                     absl::FormatDuration(options_.deadline), advice)));
  }
  WaitAndAskAgain("no server in the cluster file has responded yet; retrying" +
                  advice);
}

// ---- an empty directory ----

void Startup::StartEmpty() {
  if (options_.join) return AskServersInFile(State::kClusterMap);
  if (in_file_ == nullptr ||
      file_map_->nodes.size() <= options_.full_mesh_servers) {
    return AskServersInFile(State::kServersInFile);
  }
  Enter(State::kIncarnation);
  step_.reserve = true;
}

bool Startup::UsesVoucher() const {
  return reserved_ != 0 && !options_.discovery && !options_.new_cluster;
}

void Startup::OnIncarnation(uint64_t reserved) {
  reserved_ = reserved;
  const kv::Address voucher = VoucherOf(*file_map_);
  if (!UsesVoucher() || voucher == options_.listen) {
    return AskServersInFile(State::kServersInFile);
  }
  Announce();
  Enter(State::kVoucher);
  voucher_wait_.emplace(file_map_, options_.listen, reserved_,
                        options_.full_mesh_servers, random_);
  inquiries_ = AskPatiently({voucher}, options_.listen);
}

void Startup::OnVoucher() {
  using Kind = VoucherWait::Verdict::Kind;
  VoucherWait::Verdict verdict =
      voucher_wait_.value().Decide(inquiries_.asked(), now_ - entered_at_);
  if (verdict.kind == Kind::kAskAll) {
    return AskServersInFile(State::kServersInFile);
  }
  if (verdict.kind == Kind::kBegin) {
    return BeginAsListed(verdict.reply.map, std::move(verdict.reply.vouched));
  }
  if (verdict.is_usual) pacer_.NoteProgress(now_);
  if (!verdict.reason.empty()) {
    Wait(std::move(verdict.reason), pacer_.Jitter(verdict.pause));
  }
  entered_at_ = now_ + step_.pause;
  inquiries_ = AskPatiently(verdict.servers, options_.listen);
}

void Startup::AskServersInFile(State state) {
  Enter(state);
  std::vector<kv::Address> servers;
  servers.reserve(options_.cluster.servers.size());
  for (const kv::ServerLine& line : options_.cluster.servers) {
    servers.push_back(line.address);
  }
  // Pods often have little CPU, and a TLS handshake that times out is wasted.
  inquiries_ =
      Inquiries(servers, options_.listen,
                options_.discovery ? kLongInquireTimeout : kInquireTimeout);
}

void Startup::OnServersInFile() {
  const std::vector<Asked>& asked = inquiries_.asked();
  const Map names = WhoseNames(*file_map_, options_.listen, asked);
  if (names != nullptr && TakeNames(*names)) {
    Withdraw();  // the announcement has the old names
    first_round_.reset();
    return AskServersInFile(State::kServersInFile);
  }
  MayLack may_lack = now_ - entered_at_ < kFirstStartPatience ? MayLack::kNobody
                     : options_.new_cluster ? MayLack::kAnybody
                                            : MayLack::kSpares;
  if (first_round_ && KV739_PLANTED(M9_vouched_without_a_silent_server)) {
    may_lack = MayLack::kAnybody;
  }
  const absl::StatusOr<FirstStart> start =
      DecideFirstStart(*file_map_, options_.listen, asked, may_lack, reserved_,
                       options_.full_mesh_servers);
  const size_t replies = absl::c_count_if(
      asked, [](const Asked& other) { return other.reply.ok(); });
  if (start.ok() && start->kind == FirstStart::Kind::kWait) {
    // No server is missing while more and more are starting.
    if (replies > most_replies_) pacer_.NoteProgress(now_);
    most_replies_ = std::max(most_replies_, replies);
    Announce();
    return WaitAndAskAgain(options_.discovery
                               ? WhyFounderWaits(*file_map_, asked)
                               : start->reason);
  }
  if (inquiries_.AskSkipped()) return;
  if (!start.ok()) return Fail(WithExit(start.status(), kExitUsage));
  if (options_.new_cluster && replies < asked.size()) {
    Note(LogLevel::kWarn, EventType::kServer,
         "starting without the servers that did not respond, because of "
         "--new-cluster; omit that flag from now on");
  }
  if (start->kind == FirstStart::Kind::kJoin) {
    return JoinAgain(start->map, start->reason);
  }
  if (!UsesVoucher() || VoucherOf(*file_map_) != options_.listen ||
      !MayVouch(asked)) {
    return BeginAsListed(start->map, {});
  }
  if (!first_round_) {
    first_round_ = asked;
    if (!KV739_PLANTED(M9_vouched_after_one_round)) {
      return AskServersInFile(State::kServersInFile);
    }
  }
  PeerIncarnations vouched =
      ConfirmedIncarnations(*file_map_, *first_round_, asked);
  vouched[in_file_->id] = reserved_;
  BeginAsListed(start->map, std::move(vouched));
}

// ---- decisions ----

void Startup::BeginAsListed(const Map& map, PeerIncarnations vouched) {
  if (!identity_) {
    step_.identity = identity_ = {map->cluster_id, in_file_->id, listen()};
  } else if (identity_->cluster_id != map->cluster_id) {
    return FailAsOtherCluster(map->cluster_id);
  }
  if (!KV739_PLANTED(M9_vouched_servers_are_forgotten)) {
    step_.vouched = std::move(vouched);
  }
  // The file would not tell the next start that this is its cluster.
  if (map->cluster_id != configured_cluster_id_) step_.map = map;
  Decide(StartDecision::Kind::kBegin, map);
}

// The server may have run at this address before.
void Startup::JoinAgain(const Map& map, absl::string_view why) {
  Withdraw();
  if (identity_) return AskServersInFile(State::kClusterMap);
  Note(LogLevel::kWarn, EventType::kMembership,
       absl::StrCat(listen(),
                    " may have run before, but its data directory is empty: "
                    "joining as a new server that replaces the old one in its "
                    "groups (",
                    why, ")"));
  JoinAsNew(map);
}

void Startup::JoinAsNew(const Map& map) {
  raft::NodeId id;
  while (!id || map->FindNode(id) != nullptr) {
    id = raft::NodeId(random_->Next());
  }
  step_.identity = identity_ = {map->cluster_id, id, listen()};
  Decide(StartDecision::Kind::kJoin, map);
}

void Startup::Decide(StartDecision::Kind kind, const Map& map) {
  const Identity& identity = identity_.value();
  KeepFirstChoicesOf(identity.cluster_id);
  StartDecision decision;
  decision.kind = kind;
  decision.map = map;
  const kv::NodeInfo* known = map->FindNode(identity.node);
  kv::NodeInfo& self = decision.self;
  if (known != nullptr) self = *known;
  self.id = identity.node;
  self.address = options_.listen;
  const auto choose = [&](uint16_t kv::NodeInfo::*port, uint16_t configured,
                          uint16_t base) {
    if (in_file_ != nullptr) {
      self.*port = in_file_->*port;
    } else if (known == nullptr) {
      self.*port = configured != 0
                       ? configured
                       : FurtherPort(*map, options_.listen, base, port);
    }
  };
  choose(&kv::NodeInfo::metrics_port, options_.metrics_port, kFirstMetricsPort);
  choose(&kv::NodeInfo::http_port, options_.http_port, kFirstHttpPort);
  // What a group began with is known from the file, or from a map that nothing
  // has changed yet. Without either, the replica starts from a snapshot.
  if (file_map_->cluster_id == identity.cluster_id) {
    decision.first = *file_map_;
  } else if (map->epoch == 1) {
    decision.first = *map;
  }
  std::erase_if(decision.first.groups, [&](const kv::GroupInfo& group) {
    const kv::GroupInfo* current = map->FindGroup(group.id);
    return current == nullptr || !current->Concerns(self.id);
  });
  Withdraw();
  step_.decision = std::move(decision);
}

void Startup::Fail(absl::Status status) { step_.decision = std::move(status); }

void Startup::FailAsRemoved(const kv::ClusterMap& map) {
  const raft::NodeId id = identity_.value().node;
  step_.removed = true;
  if (map.recovery.order.IsLost(id)) {
    Fail(Usage(absl::StrCat(
        listen(),
        " was declared lost by a recovery, and its data is outdated; to add "
        "it again, start it with an empty data directory")));
  } else if (options_.discovery) {
    Fail(Usage(absl::StrCat(
        listen(), " has left the cluster; to add it again, delete ",
        options_.data_dir,
        " (on Kubernetes: its PersistentVolumeClaim and its pod)")));
  } else {
    Fail(Usage(absl::StrCat(
        listen(), " (node ", FormatId(id.value()),
        ") has left the cluster; to add it again, empty its data directory, "
        "and run `kv739 member add` if it has a supervisor, or else start it "
        "with --join")));
  }
}

void Startup::FailAsOtherCluster(uint64_t theirs) {
  Fail(WrongDirectory(absl::StrCat(
      Owner(), " of cluster ", FormatId(identity_.value().cluster_id),
      "; the servers in the cluster file belong to cluster ",
      FormatId(theirs))));
}

std::string Startup::Owner() const {
  return absl::StrCat("the data directory ", options_.data_dir,
                      " belongs to server ", identity_.value().address);
}

// ---- parts of a step ----

void Startup::Enter(State state) {
  state_ = state;
  entered_at_ = now_;
  pacer_ = Pacer(random_);
  // An operator who adds a server learns at once that no server responds.
  if (state != State::kClusterMap) pacer_.NoteProgress(now_);
}

void Startup::Wait(std::string reason, absl::Duration pause) {
  if (pacer_.MayLog(now_, reason)) {
    if (state_ == State::kClusterMap) {
      Note(LogLevel::kInfo, EventType::kServer, reason);
    } else {
      Note(LogLevel::kWarn, EventType::kServer, "not started yet: " + reason);
    }
  }
  step_.reason = std::move(reason);
  step_.pause = pause;
}

void Startup::WaitAndAskAgain(std::string reason) {
  Wait(std::move(reason), pacer_.NextPause());
  inquiries_.BeginRound(now_ + step_.pause);
}

void Startup::Announce() {
  if (!std::exchange(announced_, true)) {
    step_.announce = {*file_map_, reserved_};
  }
}

void Startup::Withdraw() {
  if (std::exchange(announced_, false)) step_.withdraw = true;
}

void Startup::Note(LogLevel level, EventType type, std::string text) {
  step_.log.push_back({level, type, std::move(text)});
}

// ---- the cluster file ----

void Startup::UseFile(kv::ClusterFile file) {
  options_.cluster = std::move(file);
  file_map_ = std::make_shared<const kv::ClusterMap>(
      kv::InitialClusterMap(options_.cluster));
  in_file_ = file_map_->FindNode(options_.listen);
}

// Some choices count only at a cluster's first start. So if the file differs
// from the one that created this cluster only in those, it is taken as that.
void Startup::KeepFirstChoicesOf(uint64_t cluster_id) {
  if (file_map_->cluster_id == cluster_id) return;
  if (auto first = kv::AsCreated(options_.cluster, cluster_id)) {
    UseFile(*std::move(first));
  }
}

// Gives the servers of the file the names that `map` has for them. Returns
// false if the map has other servers, or the same names.
bool Startup::TakeNames(const kv::ClusterMap& map) {
  auto file = WithNamesOf(map, options_.cluster, resolver_.addresses_of);
  if (!file) return false;
  const std::string before = listen();
  for (size_t i = 0; i < file->servers.size(); ++i) {
    if (options_.cluster.servers[i].address == options_.listen) {
      options_.listen = file->servers[i].address;
      break;
    }
  }
  const uint64_t id = file_map_->cluster_id;
  UseFile(*std::move(file));
  if (file_map_->cluster_id == id) return false;
  Note(LogLevel::kInfo, EventType::kServer,
       absl::StrCat("the cluster map and the cluster file use different server "
                    "names; this server is ",
                    listen(),
                    before == listen() ? "" : ", configured as " + before));
  return true;
}

bool Startup::FileNamesAnother(const kv::ClusterMap& map) const {
  return absl::c_any_of(options_.cluster.servers,
                        [&](const kv::ServerLine& line) {
                          return line.address != options_.listen &&
                                 map.FindNode(line.address) != nullptr;
                        });
}

}  // namespace kv739::server
