#include "kv/format/control.h"

#include <xxhash.h>

#include <algorithm>

#include "kv/base/fields.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kControlFormat = 1;
constexpr uint8_t kDecideFormat = 1;
constexpr uint8_t kNoBranch = 2;

// Sizes a list by the count in front of it. Each element takes at least a byte.
template <typename T>
bool ReadCount(Reader* in, std::vector<T>* list) {
  uint64_t count = 0;
  if (!in->Varint(&count) || count > in->rest().size()) return false;
  list->resize(count);
  return true;
}

struct ControlWriter {
  std::string* out;

  void operator()(const Tick& /*empty*/) const {}
  void operator()(const Expire& expire) const {
    AppendVarint(out, expire.keys.size());
    for (const Expire::Key& due : expire.keys) {
      AppendBytes(out, due.key);
      AppendVarint(out, due.expiry);
    }
  }
  void operator()(const Prepare& prepare) const { AppendPrepare(prepare, out); }
  void operator()(const Finish& finish) const { AppendFinish(finish, out); }
  void operator()(const Forget& forget) const {
    AppendVarint(out, forget.decisions.size());
    for (const raft::Index index : forget.decisions) {
      AppendVarint(out, index.value());
    }
  }
  void operator()(const Subscribe& subscribe) const {
    AppendBytes(out, subscribe.prefix);
    AppendVarint(out, subscribe.lifetime_ms);
  }
  void operator()(const Trim& trim) const {
    AppendVarint(out, trim.keep_ms);
    AppendVarint(out, trim.keep_bytes);
    if (trim.named_bytes != 0) AppendVarint(out, trim.named_bytes);
  }
  void operator()(const HasFields auto& entry) const {
    AppendFields(entry, out);
  }
};

struct ControlReader {
  Reader* in;

  bool operator()(Tick& /*empty*/) const { return true; }
  bool operator()(Expire& expire) const {
    return ReadCount(in, &expire.keys) &&
           std::ranges::all_of(expire.keys, [this](Expire::Key& due) {
             return in->Bytes(&due.key) && in->Varint(&due.expiry);
           });
  }
  bool operator()(Prepare& prepare) const { return ReadPrepare(in, &prepare); }
  bool operator()(Finish& finish) const { return ReadFinish(in, &finish); }
  bool operator()(Forget& forget) const {
    return ReadCount(in, &forget.decisions) &&
           std::ranges::all_of(forget.decisions, [this](raft::Index& index) {
             return in->Varint(&index);
           });
  }
  bool operator()(Subscribe& subscribe) const {
    return in->Bytes(&subscribe.prefix) && in->Varint(&subscribe.lifetime_ms);
  }
  bool operator()(Trim& trim) const {
    return in->Varint(&trim.keep_ms) && in->Varint(&trim.keep_bytes) &&
           (in->done() ||
            (in->Varint(&trim.named_bytes) && trim.named_bytes != 0));
  }
  bool operator()(HasFields auto& entry) const {
    return ReadFields(in, &entry);
  }
};

// The positions must leave exactly one place for each result of the others.
bool ReadPositions(Reader* in, size_t count, const BranchOutcome& others,
                   std::vector<uint32_t>* out) {
  const size_t end =
      others.rejection ? kMaxExtendedSteps : count + others.results.size();
  for (size_t n = 0; n < count; ++n) {
    uint64_t position = 0;
    if (!in->Varint(&position) || position >= end ||
        (n > 0 && position <= out->back())) {
      return false;
    }
    out->push_back(static_cast<uint32_t>(position));
  }
  return true;
}

}  // namespace

void AppendTransactionId(const TransactionId& id, std::string* out) {
  AppendVarint(out, id.home.value());
  AppendVarint(out, id.term.value());
  AppendVarint(out, id.counter);
}

bool ReadTransactionId(Reader* in, TransactionId* out) {
  return in->Varint(&out->home) && in->Varint(&out->term) &&
         in->Varint(&out->counter);
}

void AppendPrepare(const Prepare& prepare, std::string* out) {
  AppendTransactionId(prepare.id, out);
  AppendVarint(out, prepare.age.wall_ms);
  AppendTransactionId(prepare.age.first, out);
  AppendTransaction(prepare.part, out);
}

bool ReadPrepare(Reader* in, Prepare* out) {
  return ReadTransactionId(in, &out->id) && in->Varint(&out->age.wall_ms) &&
         ReadTransactionId(in, &out->age.first) &&
         ReadTransaction(in, &out->part);
}

void AppendPartOutcome(const PartOutcome& outcome, std::string* out) {
  out->push_back(outcome.holds ? 1 : 0);
  for (const BranchOutcome& branch : outcome.branches) {
    AppendBranchOutcome(branch, out);
  }
}

bool ReadPartOutcome(Reader* in, PartOutcome* out) {
  return in->Bool(&out->holds) &&
         ReadBranchOutcome(in, &out->branches[kThen]) &&
         ReadBranchOutcome(in, &out->branches[kElse]);
}

void AppendParticipants(const std::vector<Participant>& participants,
                        std::string* out) {
  AppendVarint(out, participants.size());
  for (const Participant& participant : participants) {
    AppendVarint(out, participant.group.value());
    AppendVarint(out, participant.prepared.value());
  }
}

bool ReadParticipants(Reader* in, std::vector<Participant>* out) {
  return ReadCount(in, out) &&
         std::ranges::all_of(*out, [in](Participant& one) {
           return in->Varint(&one.group) && in->Varint(&one.prepared);
         });
}

std::string EncodeDecide(const Decide& decide) {
  std::string out(1, static_cast<char>(kDecideFormat));
  AppendFixed64(&out, decide.digest);
  AppendTransactionId(decide.id, &out);
  AppendTransaction(decide.own, &out);
  AppendPartOutcome(decide.others, &out);
  for (const Branch branch : kBranches) {
    for (const uint32_t position : decide.positions[branch]) {
      AppendVarint(&out, position);
    }
    AppendParticipants(decide.writers[branch], &out);
  }
  AppendReceipts(decide.own, &out);
  return out;
}

std::optional<Decide> DecodeDecide(absl::string_view bytes) {
  Reader in(bytes);
  uint8_t format = 0;
  Decide decide;
  if (!in.Byte(&format) || format != kDecideFormat ||
      !in.Fixed64(&decide.digest) || !ReadTransactionId(&in, &decide.id) ||
      !ReadTransaction(&in, &decide.own) ||
      !ReadPartOutcome(&in, &decide.others)) {
    return std::nullopt;
  }
  for (const Branch branch : kBranches) {
    if (!ReadPositions(&in, decide.own.branches[branch].size(),
                       decide.others.branches[branch],
                       &decide.positions[branch]) ||
        !ReadParticipants(&in, &decide.writers[branch])) {
      return std::nullopt;
    }
  }
  if (!ReadReceipts(&in, &decide.own)) return std::nullopt;
  return decide;
}

uint64_t DigestOfTransaction(absl::string_view encoded) {
  return XXH3_64bits(encoded.data(), encoded.size()) | 1;
}

uint64_t DigestInDecide(absl::string_view encoded) {
  uint64_t digest = 0;
  Reader(absl::ClippedSubstr(encoded, 1)).Fixed64(&digest);
  return digest | 1;
}

void AppendFinish(const Finish& finish, std::string* out) {
  AppendTransactionId(finish.id, out);
  AppendVarint(out, finish.prepared.value());
  out->push_back(static_cast<char>(
      finish.branch ? static_cast<uint8_t>(*finish.branch) : kNoBranch));
}

bool ReadFinish(Reader* in, Finish* out) {
  uint8_t branch = 0;
  if (!ReadTransactionId(in, &out->id) || !in->Varint(&out->prepared) ||
      !in->Enum(kNoBranch, &branch)) {
    return false;
  }
  if (branch != kNoBranch) out->branch = static_cast<Branch>(branch);
  return true;
}

std::string EncodeControl(const Control& control) {
  std::string out(1, static_cast<char>(kControlFormat));
  out.push_back(static_cast<char>(control.index()));
  std::visit(ControlWriter{&out}, control);
  return out;
}

bool IsEncodedFinish(absl::string_view control) {
  return control.size() > 1 &&
         static_cast<size_t>(control[1]) == Control(Finish()).index();
}

std::optional<Control> DecodeControl(absl::string_view bytes) {
  Reader in(bytes);
  uint8_t format = 0;
  std::optional<Control> control(std::in_place);
  if (!in.Byte(&format) || format != kControlFormat ||
      !in.Alternative(&*control) || !std::visit(ControlReader{&in}, *control) ||
      !in.done()) {
    control.reset();
  }
  return control;
}

}  // namespace kv739::kv
