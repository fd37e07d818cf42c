#include "server/replica/audit/audit.h"

#include <xxhash.h>

#include <algorithm>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "kv/base/coding.h"
#include "kv/base/plural.h"
#include "raft/planted.h"
#include "server/log/logging.h"

namespace kv739::server {
namespace {

// version | kind | group | term | index | then
//   failure report  hash keys code error
//   counted report  hash keys code error, kCountedShares counts
//   counted verdict finding, keys, whether only the sender's state is right
//   call, position  nothing
constexpr uint8_t kVersion = 1;
constexpr uint8_t kReport = 1;
constexpr uint8_t kCountedReport = 3;
constexpr uint8_t kCountedVerdict = 4;
constexpr uint8_t kCall = 5;
constexpr uint8_t kPosition = 6;

// Before an audit that finishes what another one began.
constexpr uint64_t kLaterTicks = 500;
constexpr uint64_t kLaterFactor = 4;  // times what the last one took

constexpr auto kLastCode =
    static_cast<uint8_t>(absl::StatusCode::kUnauthenticated);

absl::string_view Cut(absl::string_view text) {
  return text.substr(0, kMaxAuditText);
}

void AppendHead(std::string* out, uint8_t kind, raft::GroupId group,
                raft::LogPosition at) {
  out->push_back(static_cast<char>(kVersion));
  out->push_back(static_cast<char>(kind));
  kv::AppendFixed64(out, group.value());
  kv::AppendFixed64(out, at.term.value());
  kv::AppendFixed64(out, at.index.value());
}

bool ReadText(kv::Reader* in, std::string* text) {
  absl::string_view bytes;
  if (!in->Bytes(&bytes) || bytes.size() > kMaxAuditText) return false;
  text->assign(bytes.data(), bytes.size());
  return true;
}

bool ReadReport(kv::Reader* in, AuditReport* report) {
  uint8_t code = 0;
  if (!in->Fixed64(&report->hash) || !in->Varint(&report->keys) ||
      !in->Byte(&code) || code > kLastCode || !ReadText(in, &report->error)) {
    return false;
  }
  report->code = static_cast<absl::StatusCode>(code);
  const bool ok = report->code == absl::StatusCode::kOk;
  return ok ? report->error.empty() : report->hash == 0 && report->keys == 0;
}

bool ReadShares(kv::Reader* in, AuditReport* report) {
  if (report->code != absl::StatusCode::kOk) return false;
  report->shares.resize(kv::kCountedShares);
  uint64_t keys = 0;
  for (uint64_t& share : report->shares) {
    if (!in->Varint(&share) || share > report->keys - keys) return false;
    keys += share;
  }
  return keys == report->keys;
}

bool ReadCountedVerdict(kv::Reader* in, AuditVerdict* verdict) {
  return ReadText(in, &verdict->finding) && in->Varint(&verdict->keys) &&
         in->Bool(&verdict->from_sender);
}

// Whether `a` has at least as many keys, in each share.
bool HasAllOf(const AuditedReplica& a, const AuditedReplica& b) {
  if (KV739_PLANTED(C4_the_majority_convicts_the_richer)) return true;
  for (size_t i = 0; i < a.shares.size(); ++i) {
    if (a.shares[i] < b.shares[i]) return false;
  }
  return true;
}

bool IsHashed(const AuditedReplica& replica) {
  return replica.finding == AuditedReplica::Finding::kUnclear;  // until the end
}

// A state that no replica has a key beyond.
bool HasAll(const AuditedReplica& candidate, const AuditResult& result) {
  return absl::c_all_of(result.replicas, [&](const AuditedReplica& other) {
    return !IsHashed(other) || HasAllOf(candidate, other);
  });
}

}  // namespace

AuditReport MakeAuditReport(
    raft::GroupId group, raft::LogPosition at,
    const absl::StatusOr<kv::StateMachine::StateHash>& hash) {
  AuditReport report;
  report.group = group;
  report.at = at;
  if (!hash.ok()) {
    report.code = hash.status().code();
    report.error = std::string(Cut(hash.status().message()));
  } else if (hash->index != at.index) {
    // The view was taken too late or too early: our own mistake.
    report.code = absl::StatusCode::kInternal;
    report.error =
        absl::StrCat("checksum was computed at index ", hash->index.value());
  } else {
    report.hash = hash->hash;
    report.keys = hash->keys;
    report.shares = hash->shares;
  }
  return report;
}

std::string EncodeAuditMessage(const AuditMessage& message) {
  std::string out;
  if (const auto* report = std::get_if<AuditReport>(&message)) {
    const bool counted = !report->shares.empty();
    AppendHead(&out, counted ? kCountedReport : kReport, report->group,
               report->at);
    kv::AppendFixed64(&out, report->hash);
    kv::AppendVarint(&out, report->keys);
    out.push_back(static_cast<char>(report->code));
    kv::AppendBytes(&out, Cut(report->error));
    for (uint64_t share : report->shares) kv::AppendVarint(&out, share);
  } else if (const auto* verdict = std::get_if<AuditVerdict>(&message)) {
    AppendHead(&out, kCountedVerdict, verdict->group, verdict->at);
    kv::AppendBytes(&out, Cut(verdict->finding));
    kv::AppendVarint(&out, verdict->keys);
    out.push_back(verdict->from_sender ? 1 : 0);
  } else if (const auto* call = std::get_if<AuditCall>(&message)) {
    AppendHead(&out, kCall, call->group, call->at);
  } else {
    const auto& position = std::get<AuditPosition>(message);
    AppendHead(&out, kPosition, position.group, position.at);
  }
  return out;
}

absl::StatusOr<AuditMessage> DecodeAuditMessage(absl::string_view bytes) {
  const absl::Status malformed =
      absl::InvalidArgumentError("malformed consistency check message");
  kv::Reader in(bytes);
  uint8_t version = 0, kind = 0;
  uint64_t group = 0, term = 0, index = 0;
  if (!in.Byte(&version) || version != kVersion || !in.Byte(&kind) ||
      !in.Fixed64(&group) || !in.Fixed64(&term) || !in.Fixed64(&index)) {
    return malformed;
  }
  const raft::LogPosition at{raft::Term(term), raft::Index(index)};
  AuditMessage message;
  bool ok = false;
  if (kind == kReport || kind == kCountedReport) {
    auto& report = message.emplace<AuditReport>();
    report.group = raft::GroupId(group);
    report.at = at;
    ok = ReadReport(&in, &report) &&
         (kind == kReport ? report.code != absl::StatusCode::kOk
                          : ReadShares(&in, &report));
  } else if (kind == kCountedVerdict) {
    auto& verdict = message.emplace<AuditVerdict>();
    verdict.group = raft::GroupId(group);
    verdict.at = at;
    ok = ReadCountedVerdict(&in, &verdict);
  } else if (kind == kCall || kind == kPosition) {
    message = AuditCall{raft::GroupId(group), at};
    if (kind == kPosition) message = AuditPosition{raft::GroupId(group), at};
    ok = true;
  }
  if (!ok || !in.done()) return malformed;
  return message;
}

// ---- result ----

std::vector<raft::NodeId> AuditResult::Convicted() const {
  std::vector<raft::NodeId> nodes;
  if (!majority && !richest) return nodes;
  for (const AuditedReplica& replica : replicas) {
    if (replica.finding == AuditedReplica::Finding::kDiffers ||
        replica.finding == AuditedReplica::Finding::kUnreadable) {
      nodes.push_back(replica.node);
    }
  }
  return nodes;
}

AuditSteps AuditResult::Steps(raft::NodeId leader) const {
  using Finding = AuditedReplica::Finding;
  AuditSteps steps;
  if (!richest) {
    steps.rebuild = Convicted();
    return steps;
  }
  size_t voters = 0;
  bool leader_has_it = false;
  for (const AuditedReplica& replica : replicas) {
    const bool equal = replica.finding == Finding::kEqual;
    if (replica.node == leader) leader_has_it = equal;
    if (!replica.voter) continue;
    ++voters;
    if (equal) steps.successor = replica.node;
  }
  // Nobody may lead who has it: that takes a person.
  steps.again = leader_has_it || steps.successor;
  if (!leader_has_it) return steps;
  steps.successor = raft::NodeId();
  steps.from_me_alone = true;
  size_t rebuilt = 0;  // voters
  for (const AuditedReplica& replica : replicas) {
    if (replica.finding == Finding::kUnreadable) {
      steps.rebuild.push_back(replica.node);
    }
    if (replica.finding != Finding::kDiffers) continue;
    if (replica.voter && ++rebuilt > (voters - 1) / 2) continue;
    steps.rebuild.push_back(replica.node);
  }
  return steps;
}

bool AuditResult::Clean() const {
  return !differ &&
         std::none_of(
             replicas.begin(), replicas.end(), [](const AuditedReplica& r) {
               return r.finding == AuditedReplica::Finding::kUnreadable;
             });
}

bool AuditResult::IsWrong(raft::NodeId node) const {
  return absl::c_linear_search(Convicted(), node);
}

std::string AuditResult::Finding(const AuditedReplica& replica) const {
  switch (replica.finding) {
    case AuditedReplica::Finding::kEqual:
      return "";
    case AuditedReplica::Finding::kDiffers:
      if (replica.keys < keys) {
        return absl::StrCat("is missing keys: it has ", replica.keys, " of ",
                            keys);
      }
      return absl::StrCat("differs from the majority: ",
                          absl::Hex(replica.hash, absl::kZeroPad16),
                          " instead of ", absl::Hex(hash, absl::kZeroPad16));
    case AuditedReplica::Finding::kUnreadable:
      return absl::StrCat("cannot be read: ", replica.error);
    case AuditedReplica::Finding::kUnclear:
      return differ ? absl::StrCat(
                          "the replicas differ, and none is known to be "
                          "correct; this one has ",
                          kv::Counted(replica.keys, "key"))
                    : "no other replica to compare with";
    case AuditedReplica::Finding::kNotTold:
      return replica.error.empty()
                 ? "has not reported"
                 : absl::StrCat("could not be checked: ", replica.error);
  }
  return "";
}

std::string AuditResult::Describe() const {
  std::string text = absl::StrCat("consistency check of group ", group.value(),
                                  " at index ", at.index.value(), ": ");
  size_t equal = 0;
  std::string wrong;
  for (const AuditedReplica& replica : replicas) {
    if (replica.finding == AuditedReplica::Finding::kEqual) {
      ++equal;
    } else {
      absl::StrAppend(&wrong, "; ", ServerName(replica.node), " ",
                      Finding(replica));
      // Without a majority people need all of them.
      if (replica.finding == AuditedReplica::Finding::kUnclear) {
        absl::StrAppend(&wrong, ": ",
                        absl::Hex(replica.hash, absl::kZeroPad16));
      }
    }
  }
  return absl::StrCat(text, equal, " of ",
                      kv::Counted(replicas.size(), "replica"),
                      equal == 1 ? " is equal" : " are equal", wrong);
}

// ---- leader ----

AuditLeader::AuditLeader(const AuditOptions& options, raft::GroupId group,
                         uint64_t now)
    : options_(options), group_(group), next_(now) {
  if (options_.interval_ticks == 0) return;
  const uint64_t id = group.value();
  next_ += 1 + XXH3_64bits(&id, sizeof id) % options_.interval_ticks;
}

void AuditLeader::Applied(uint64_t now) {
  next_ = now + options_.interval_ticks;
  hashing_since_ = now;
}

void AuditLeader::Hashed(uint64_t now) {
  // Shorter times say more of the scheduler than of the state.
  constexpr uint64_t kLongTicks = 100;
  constexpr uint64_t kRestPerTick = 100;
  const uint64_t took = now - std::exchange(hashing_since_, {}).value_or(now);
  if (took >= kLongTicks) next_ = std::max(next_, now + kRestPerTick * took);
  // Others may be slower.
  if (open_) open_->collect_by += 2 * took;
}

void AuditLeader::StepDown() {
  open_.reset();
  asked_ = false;
  later_ = 0;
}

void AuditLeader::AskLater(uint64_t now) {
  later_ = now + std::max(kLaterTicks, kLaterFactor * took_);
}

void AuditLeader::Hurry(uint64_t now, uint64_t until) {
  until_ = std::min(until_, until);
  if (open_) {
    open_->deadline = std::min(open_->deadline, now + (until - now) / 2);
  }
}

bool AuditLeader::Due(uint64_t now) const {
  if (open_) return false;
  return asked_ || (later_ > 0 && now >= later_) ||
         (options_.interval_ticks > 0 && now >= next_);
}

void AuditLeader::Begin(raft::LogPosition at,
                        const raft::Configuration& members, uint64_t now) {
  asked_ = false;
  later_ = 0;
  next_ = now + options_.interval_ticks;
  Open open;
  open.result.group = group_;
  open.result.at = at;
  open.begun = now;
  open.deadline = std::exchange(until_, UINT64_MAX);
  open.collect_by = now + options_.collect_ticks;
  for (raft::NodeId node : members.Members()) {
    AuditedReplica replica;
    replica.node = node;
    replica.voter = members.IsVoter(node);
    open.result.replicas.push_back(replica);
  }
  open.missing = open.result.replicas.size();
  open_ = std::move(open);
}

bool AuditLeader::Report(raft::NodeId from, const AuditReport& report) {
  if (!open_ || report.group != group_ || report.at != open_->result.at) {
    return false;
  }
  for (AuditedReplica& replica : open_->result.replicas) {
    if (replica.node != from) continue;
    if (replica.finding != AuditedReplica::Finding::kNotTold ||
        !replica.error.empty()) {
      return false;  // a repetition
    }
    switch (report.code) {
      case absl::StatusCode::kOk:
        replica.finding = AuditedReplica::Finding::kUnclear;  // until the end
        replica.hash = report.hash;
        replica.keys = report.keys;
        replica.shares = report.shares;
        break;
      case absl::StatusCode::kDataLoss:
        replica.finding = AuditedReplica::Finding::kUnreadable;
        replica.error = report.error;
        break;
      default:
        replica.error = absl::StrCat(absl::StatusCodeToString(report.code),
                                     ": ", report.error);
    }
    if (open_->waived.erase(from) == 0) --open_->missing;
    return true;
  }
  return false;
}

void AuditLeader::Waive(raft::NodeId node, bool for_good) {
  if (!open_) return;
  for (const AuditedReplica& replica : open_->result.replicas) {
    if (replica.node != node || !replica.error.empty() ||
        replica.finding != AuditedReplica::Finding::kNotTold) {
      continue;
    }
    if (!open_->waived.contains(node)) --open_->missing;
    open_->waived[node] |= for_good;
  }
}

void AuditLeader::Await(raft::NodeId node) {
  if (!open_) return;
  const auto waived = open_->waived.find(node);
  if (waived == open_->waived.end() || waived->second) return;
  open_->waived.erase(waived);
  ++open_->missing;
}

std::optional<AuditResult> AuditLeader::Poll(uint64_t now) {
  if (!open_) return std::nullopt;
  if (open_->missing * 2 >= open_->result.replicas.size()) {
    open_->linger_until = UINT64_MAX;
  } else if (open_->linger_until == UINT64_MAX) {
    open_->linger_until =
        now + 3 * (now - open_->begun) + options_.linger_ticks;
  }
  const bool collects = hashing_since_ || now < open_->collect_by;
  if (open_->missing > 0 &&
      now < std::min(open_->deadline, open_->linger_until) && collects) {
    return std::nullopt;
  }
  took_ = now - open_->begun;
  Judge(&open_->result);
  last_ = std::move(open_->result);
  open_.reset();
  return last_;
}

void AuditLeader::Judge(AuditResult* result) {
  using Finding = AuditedReplica::Finding;
  // Voters decide; one that cannot read its state has an answer of its own.
  size_t voters = 0;
  size_t answered = 0;
  uint64_t most = 0;  // keys of any
  std::vector<const AuditedReplica*> hashed;
  const uint64_t* first = nullptr;
  for (const AuditedReplica& replica : result->replicas) {
    if (IsHashed(replica) && first == nullptr) first = &replica.hash;
    if (IsHashed(replica) && replica.hash != *first) result->differ = true;
    if (IsHashed(replica)) most = std::max(most, replica.keys);
    if (!replica.voter) continue;
    ++voters;
    if (replica.finding != Finding::kNotTold) ++answered;
    if (IsHashed(replica)) hashed.push_back(&replica);
  }
  const auto alike = [&hashed](const AuditedReplica* replica) {
    return static_cast<size_t>(absl::c_count_if(hashed, [&](const auto* other) {
      return other->hash == replica->hash;
    }));
  };
  const AuditedReplica* right = nullptr;
  // More than one other state may have as many keys: then none counts.
  bool several = false;
  for (const AuditedReplica* replica : hashed) {
    if (!HasAll(*replica, *result)) continue;
    const size_t count = alike(replica);
    if (count * 2 > answered && (count > 1 || voters == 1)) {
      result->majority = true;
      right = replica;
      break;
    }
    several = several || (right != nullptr && right->hash != replica->hash);
    right = replica;
  }
  // Each lacks something: disks were put back, and histories have parted.
  for (size_t i = 0; i < hashed.size() && right == nullptr; ++i) {
    if (hashed[i]->keys < most || alike(hashed[i]) * 2 <= voters) continue;
    result->majority = true;
    right = hashed[i];
  }
  if (!result->majority) {
    if (!result->differ || several || right == nullptr) return;
    result->richest = true;
  }
  result->hash = right->hash;
  result->keys = right->keys;
  for (AuditedReplica& replica : result->replicas) {
    if (!IsHashed(replica)) continue;
    replica.finding =
        replica.hash == result->hash ? Finding::kEqual : Finding::kDiffers;
  }
}

}  // namespace kv739::server
