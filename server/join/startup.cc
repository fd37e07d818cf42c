#include "server/join/startup.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "kv/cluster/single_server.h"
#include "raft/planted.h"
#include "server/join/address_keeper.h"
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
// Longer than it takes to notice that a peer has lost its power.
constexpr absl::Duration kOldProcessPatience = absl::Seconds(20);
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

bool IsOfOneCluster(const kv::ClusterMap& own, const kv::ClusterMap& theirs) {
  return theirs.cluster_id == own.cluster_id &&
         (theirs.generation == own.generation ||
          theirs.recovery.Succeeds(own.generation));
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
      case State::kMembers:
        OnMembers();
        break;
    }
  }
  if (!step_.decision) step_.inquiries = inquiries_.Take();
  if (state_ == State::kMembers) {
    for (Inquiry& inquiry : step_.inquiries) inquiry.own = SavedAddress();
  }
  return std::exchange(step_, {});
}

void Startup::OnCall(const MemberCall& call) {
  const bool listens =
      options_.cluster_exists || options_.listen_time > absl::ZeroDuration();
  if (!listens || (call_ && (call_->map != nullptr || call.map == nullptr))) {
    return;
  }
  call_ = call;
  asked_since_call_ = false;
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
    Announce(MayFound(*options_.discovery, options_.listen) ? Port::kNew
                                                            : Port::kNothing);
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
  // A loopback name would hide the server from other hosts.
  if (saved_ != nullptr && (!IsMoving() || MeansLoopback(options_.listen)) &&
      (identity.address != listen() || !FileNamesAnother(*saved_))) {
    TakeNames(*saved_);
  }
  KeepFirstChoicesOf(identity.cluster_id);
  if (IsMoving()) return AskMembers();
  // The map has a new address before the identity does.
  if (MayChangeAddresses() ? SavedAddress() != options_.listen
                           : identity.address != listen()) {
    return FailAsElsewhere();
  }
  const bool was_single = kv::BeganAsSingle(identity.cluster_id, identity.node);
  const bool same = file_map_->cluster_id == identity.cluster_id;
  // All other servers may have moved.
  if (!same && MayChangeAddresses() && !FileNamesAnother(*saved_)) {
    return AskMembers();
  }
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

bool Startup::MayChangeAddresses() const {
  if (saved_ == nullptr || !saved_->opened() || !initialized_ ||
      options_.discovery) {
    return false;
  }
  const kv::NodeInfo* const node = saved_->FindNode(identity_.value().node);
  // The other servers in the file of a lone member belong to another cluster.
  return node != nullptr && node->state != kv::NodeState::kLeft &&
         (!IsAlone(*saved_, node->id) || file_map_->nodes.size() == 1);
}

// A file that lists both addresses means a further server, on a cloned disk.
bool Startup::IsMoving() const {
  return MayChangeAddresses() && in_file_ != nullptr &&
         identity_.value().address == SavedAddress().ToString() &&
         file_map_->FindNode(SavedAddress()) == nullptr;
}

void Startup::AskMembers() {
  Enter(State::kMembers);
  Announce(Port::kMember);
  std::vector<kv::Address> servers;
  for (const kv::NodeInfo& node : file_map_->nodes) {
    servers.push_back(node.address);
  }
  if (IsMoving()) servers.push_back(SavedAddress());
  inquiries_ = Inquiries(servers, options_.listen, kInquireTimeout);
}

void Startup::OnMembers() {
  if (inquiries_.AskSkipped()) return;
  const raft::NodeId id = identity_.value().node;
  const kv::Address& old = SavedAddress();
  Map newest = saved_;
  size_t members = 0;
  std::vector<uint64_t> other_clusters;
  const Asked* witness = nullptr;
  for (const Asked& other : inquiries_.asked()) {
    if (!other.reply.ok()) continue;
    const Map& map = other.reply->map;
    // The old name may lead to this very process.
    const bool is_listed = other.server != old;
    if (!IsOfOneCluster(*saved_, *map)) {
      if (is_listed) other_clusters.push_back(map->cluster_id);
      continue;
    }
    members += is_listed ? 1 : 0;
    if (map->epoch > newest->epoch) newest = map;
    const kv::NodeInfo* const there = map->FindNode(old);
    if (IsMoving() && other.reply->connected && there != nullptr &&
        there->id == id) {
      witness = &other;
    }
  }
  if (witness != nullptr) {
    const std::string why = absl::StrCat(
        Owner(), ", which is still running, as ", witness->server.ToString(),
        " reports; to move it to ", listen(),
        ", stop it first. If this directory is a copy, empty it");
    if (witness->server != old && now_ < entered_at_ + kOldProcessPatience) {
      return WaitAndAskAgain(why);
    }
    return Fail(WrongDirectory(why));
  }
  const kv::NodeInfo* const holder = newest->FindNode(options_.listen);
  if (holder != nullptr && holder->id != id &&
      holder->state != kv::NodeState::kLeft) {
    return Fail(WrongDirectory(absl::StrCat(
        Owner(), ", and ", listen(), " is the address of another member")));
  }
  if (members == 0 && !other_clusters.empty() &&
      other_clusters.size() + 1 >= file_map_->nodes.size()) {
    return FailAsOtherCluster(other_clusters.front());
  }
  if (members == 0 && !IsAlone(*saved_, id)) {
    return WaitAndAskAgain(absl::StrCat(
        Owner(),
        ", and the cluster file has new addresses: waiting for another member "
        "of its cluster to respond at one of them"));
  }
  if (IsMoving()) {
    Note(LogLevel::kInfo, EventType::kMembership,
         absl::StrCat(
             "moving from ", old.ToString(), " to ", listen(),
             IsAlone(*saved_, id)
                 ? ""
                 : absl::StrCat("; until it has caught up, ", kQuorumOfMove)));
  }
  Decide(StartDecision::Kind::kResume, saved_);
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
  if (node->address != options_.listen) {
    return Fail(MovedAwayError(options_.listen, node->address));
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

// No running server is known, but a cluster is.
bool Startup::MustNotCreate() const {
  return !options_.new_cluster && (options_.cluster_exists || call_) &&
         absl::c_none_of(inquiries_.asked(), IsRunning);
}

void Startup::AwaitExistingCluster() {
  // The caller may be a server of the file that has just begun.
  if (call_ && !std::exchange(asked_since_call_, true)) {
    return AskServersInFile(State::kServersInFile);
  }
  if (inquiries_.AskSkipped()) return;
  const Map map = call_ ? call_->map : nullptr;
  const kv::NodeInfo* const known =
      map != nullptr ? map->FindNode(options_.listen) : nullptr;
  if (!identity_ && known != nullptr && known->state != kv::NodeState::kLeft) {
    return JoinAgain(map,
                     absl::StrCat("a member on ", call_->host, " calls it"));
  }
  // The other empty servers of the file must not count on this one.
  Announce(Port::kNothing);
  WaitAndAskAgain(absl::StrCat(
      "the data directory ", options_.data_dir, " is empty, but ",
      call_ ? absl::StrCat("a member of an existing cluster calls from ",
                           call_->host)
            : "membership.cluster_exists is set",
      ". Mount its disk, or start a member that has data and list it in the "
      "cluster file. To create an empty cluster instead, use --new-cluster"));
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
  if (MustNotCreate()) return AskServersInFile(State::kServersInFile);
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
  if (MustNotCreate()) return AwaitExistingCluster();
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
  if (start.ok() && absl::c_none_of(asked, IsRunning) &&
      !options_.new_cluster && options_.listen_time > absl::ZeroDuration() &&
      now_ < listening_since_ + options_.listen_time) {
    pacer_.NoteProgress(now_);
    Announce(options_.single ? Port::kNothing : Port::kNew);
    return WaitAndAskAgain("listening for members of an existing cluster");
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
  if (options_.single) {
    step_.decision = StartDecision{.kind = StartDecision::Kind::kBegin};
    return;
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
  decision.was_called = call_ && call_->map == map;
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
  } else if (map.IsReplaced(id) && !options_.discovery) {
    Fail(ReplacedError(options_.listen, options_.data_dir));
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

void Startup::FailAsElsewhere() {
  const Identity& identity = identity_.value();
  if (MayChangeAddresses() && identity.address != SavedAddress().ToString()) {
    return Fail(MovedAwayError(options_.listen, SavedAddress()));
  }
  std::string advice;
  if (MayChangeAddresses()) {
    advice = absl::StrCat("; to move it, replace ", identity.address, " by ",
                          listen(),
                          " in its cluster file. If this directory is a copy, "
                          "empty it");
  } else if (kv::BeganAsSingle(identity.cluster_id, identity.node)) {
    advice =
        "; it began as a single server, so start it without a cluster file, or "
        "use an empty data directory";
  } else if (saved_ != nullptr && !saved_->opened()) {
    advice = "; a server can change its address once all have been upgraded";
  }
  Fail(WrongDirectory(absl::StrCat(Owner(), ", not to ", listen(), advice)));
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

void Startup::Announce(Port port) {
  if (port_ == port) return;
  Withdraw();
  port_ = port;
  listening_since_ = std::min(listening_since_, now_);
  step_.announce = StartStep::Announcement();
  if (port == Port::kNew) step_.announce = {*file_map_, reserved_};
  if (port == Port::kMember) step_.announce = {*saved_};
}

void Startup::Withdraw() {
  if (std::exchange(port_, Port::kClosed) != Port::kClosed) {
    step_.withdraw = true;
  }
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
