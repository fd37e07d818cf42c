#include "kv/format/control.h"

#include <xxhash.h>

#include <algorithm>

#include "kv/base/layout.h"

namespace kv739::kv {
namespace {

constexpr uint8_t kControlFormat = 1;
constexpr uint8_t kDecideFormat = 1;
constexpr uint8_t kNoBranch = 2;

auto TransactionLayout(auto& transaction) {
  return Custom(
      transaction, AppendTransaction,
      [](Reader* in, Transaction* out) { return ReadTransaction(in, out); });
}

constexpr auto kPrepareLayout = [](auto& prepare) {
  return Seq(prepare.id, prepare.age.wall_ms, prepare.age.first,
             TransactionLayout(prepare.part));
};

constexpr auto kOutcomeLayout = [](auto& outcome) {
  return Seq(
      outcome.holds,
      Custom(outcome.branches[kThen], AppendBranchOutcome, ReadBranchOutcome),
      Custom(outcome.branches[kElse], AppendBranchOutcome, ReadBranchOutcome));
};

constexpr auto kFinishLayout = [](auto& finish) {
  return [&finish](auto io) {
    uint8_t branch = finish.branch ? uint8_t{*finish.branch} : kNoBranch;
    return io(finish.id, finish.prepared, AtMost(branch, kNoBranch)) &&
           (branch == kNoBranch ||
            io.Set(finish.branch, static_cast<Branch>(branch)));
  };
};

constexpr auto kTrimLayout = [](auto& trim) {
  return Seq(trim.keep_ms, trim.keep_bytes, UnlessZero(trim.named_bytes));
};

// The positions must leave exactly one place for each result of the others.
auto BranchOfDecide(auto& decide, Branch branch) {
  return [&decide, branch](auto io) {
    const size_t count = decide.own.branches[branch].size();
    const BranchOutcome& others = decide.others.branches[branch];
    const size_t end =
        others.rejection ? kMaxExtendedSteps : count + others.results.size();
    auto& positions = decide.positions[branch];
    return io(Exactly(count, positions,
                      [end](auto& p) { return AtMost(p, end - 1); }),
              decide.writers[branch]) &&
           io.Require(std::ranges::adjacent_find(
                          positions, std::greater_equal()) == positions.end());
  };
}

constexpr auto kDecideLayout = [](auto& decide) {
  return Seq(Constant(kDecideFormat), Fixed(decide.digest), decide.id,
             TransactionLayout(decide.own), kOutcomeLayout(decide.others),
             BranchOfDecide(decide, kThen), BranchOfDecide(decide, kElse),
             Custom(decide.own, AppendReceipts, ReadReceipts));
};

constexpr auto kDateLayout = [](auto& date) {
  return Seq(AtMost(date.start_date, UINT64_MAX), date.downtime_ms,
             date.leases);
};

// The tag is the position of the alternative.
constexpr auto kControlLayout = [](auto& control) {
  return Seq(
      Constant(kControlFormat),
      OneOf(control, Case<Tick>(0, kOneField), Case<Expire>(1, kOneField),
            Case<Prepare>(2, kPrepareLayout), Case<Finish>(3, kFinishLayout),
            Case<Forget>(4, kOneField), Case<Subscribe>(5, kOneField),
            Case<Trim>(6, kTrimLayout), Case<HoldFeed>(7, kOneField),
            Case<RaiseFloor>(8, kOneField),
            Case<SetSortedPrefixes>(9, kOneField),
            Case<FillIndex>(10, kOneField), Case<SweepIndex>(11, kOneField),
            Case<RaiseGroupLevel>(12, kOneField),
            Case<SweepExpiries>(13, kOneField),
            Case<SetRestoredBackups>(14, kOneField),
            Case<CollectPages>(15, kOneField), Case<SetDate>(16, kDateLayout)));
};

}  // namespace

void AppendPrepare(const Prepare& prepare, std::string* out) {
  Append(out, kPrepareLayout(prepare));
}
bool ReadPrepare(Reader* in, Prepare* out) {
  return Read(in, kPrepareLayout(*out));
}

void AppendPartOutcome(const PartOutcome& outcome, std::string* out) {
  Append(out, kOutcomeLayout(outcome));
}
bool ReadPartOutcome(Reader* in, PartOutcome* out) {
  return Read(in, kOutcomeLayout(*out));
}

void AppendFinish(const Finish& finish, std::string* out) {
  Append(out, kFinishLayout(finish));
}
bool ReadFinish(Reader* in, Finish* out) {
  return Read(in, kFinishLayout(*out));
}

std::string EncodeDecide(const Decide& decide) {
  return Encode(decide, kDecideLayout);
}
std::optional<Decide> DecodeDecide(absl::string_view bytes) {
  return Decode<Decide>(bytes, kDecideLayout);
}

uint64_t DigestOfTransaction(absl::string_view encoded) {
  return XXH3_64bits(encoded.data(), encoded.size()) | 1;
}

uint64_t DigestInDecide(absl::string_view encoded) {
  uint64_t digest = 0;
  Reader(absl::ClippedSubstr(encoded, 1)).Fixed64(&digest);
  return digest | 1;
}

std::string EncodeControl(const Control& control) {
  return Encode(control, kControlLayout);
}

bool IsEncodedFinish(absl::string_view control) {
  return control.size() > 1 &&
         static_cast<size_t>(control[1]) == Control(Finish()).index();
}

std::optional<Control> DecodeControl(absl::string_view bytes) {
  return Decode<Control>(bytes, kControlLayout);
}

}  // namespace kv739::kv
