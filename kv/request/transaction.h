// A transaction and its result: if all comparisons hold, the `then` steps take
// effect, otherwise the `else` steps. Gets see the state before the
// transaction.
#ifndef KV739_KV_REQUEST_TRANSACTION_H_
#define KV739_KV_REQUEST_TRANSACTION_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "kv/base/coding.h"
#include "kv/request/request.h"

namespace kv739::kv {

// Of the steps of both branches together; comparisons have the same limit.
inline constexpr size_t kMaxTransactionSteps = 1000;
inline constexpr size_t kMaxTransactionBytes = 4 << 20;  // keys and values
// The same for an extended request, which must still fit into a frame.
inline constexpr size_t kMaxExtendedSteps = 1 << 17;
inline constexpr size_t kMaxExtendedBytes = 16 << 20;
inline constexpr size_t kMaxTransactionResultBytes = kMaxValueBytes;  // values
// The stored values that a transaction may touch in one group.
inline constexpr size_t kMaxTransactionDataBytes = 64 << 20;

struct Comparison {
  // The numbers are on disk and on the wire.
  enum class Kind : uint8_t {
    kVersion = 0,  // equals `number`; a missing key has version 0
    kValue = 1,    // the key exists and holds `value`
    kExpiry = 2,   // Result::expiry equals `number`; 0: the key does not expire
    kAbsent = 3,
    kPresent = 4,
  };
  Kind kind = Kind::kPresent;
  std::string key;
  uint64_t number = 0;
  std::string value;
  bool operator==(const Comparison&) const = default;
};

// An index into Transaction::branches.
enum Branch : uint8_t { kThen = 0, kElse = 1 };
inline constexpr std::array<Branch, 2> kBranches = {kThen, kElse};
inline const char* NameOf(Branch branch) {
  return branch == kThen ? "then" : "else";
}

// The answer to a Redis batch, which its session stores if the transaction that
// has the batch's writes succeeds. That fails, as by a comparison, unless the
// session is of the transaction's home and can still take the answer.
struct Receipt {
  SessionId session = 0;
  Sequence sequence = 0;
  Sequence floor = 0;
  std::string answer;
  bool operator==(const Receipt&) const = default;
  static auto Fields(auto& self) {
    return std::tie(self.session, self.sequence, self.floor, self.answer);
  }
};
// Of all receipts of a transaction, with kReceiptOverhead for each.
inline constexpr size_t kMaxReceiptBytes = 1'000'000;
inline constexpr size_t kReceiptOverhead = 100;

struct Transaction {
  std::vector<Comparison> comparisons;
  // Gets and writes of one key, without Option::kIfVersion.
  std::array<std::vector<Step>, 2> branches;
  std::vector<Receipt> receipts = {};  // only of an extended request
  bool operator==(const Transaction&) const = default;

  size_t size() const {
    return comparisons.size() + branches[kThen].size() + branches[kElse].size();
  }
  // Its group is the transaction's home. The transaction is not empty.
  const std::string& first_key() const;
  size_t WritesIn(Branch branch) const;
  bool Writes() const { return WritesIn(kThen) + WritesIn(kElse) > 0; }
  bool NeedsDiskSpace() const;
  bool SetsExpiry() const;
};

// The `then` branch of an extended transaction may write a key several times in
// a row, so that each of its values has an event.
inline bool RepeatsWrite(const Step& last, const Step& next) {
  return last.key == next.key && last.IsWrite() &&
         (next.action == Action::kPut || next.action == Action::kDelete ||
          (next.action == Action::kIncrement && last.action == next.action));
}

// As ForEachKey() of a request. Both branches count, whichever will run.
template <typename MaybeConstTransaction, typename Visit>
void ForEachKeyOf(MaybeConstTransaction& transaction, Visit visit) {
  for (auto& comparison : transaction.comparisons) {
    visit(comparison.key, Role::kReader, nullptr);
  }
  for (auto& steps : transaction.branches) {
    for (auto& step : steps) visit(step.key, step.row().role, &step);
  }
}

// ---- for clients and front ends ----

// INVALID_ARGUMENT, naming the comparison or step.
absl::Status ValidateTransaction(const Transaction& transaction,
                                 const RequestLimits& limits = {});
// Validates it. One without writes needs no session.
absl::StatusOr<Request> TransactionRequest(
    const Transaction& transaction,
    std::shared_ptr<const Extension> extension = nullptr);
// For a request that this process will execute, which then decodes nothing.
absl::StatusOr<Request> TransactionRequest(
    Transaction&& transaction,
    std::shared_ptr<const Extension> extension = nullptr);
// The same, but extended only if it must be, so that older clusters accept it.
absl::StatusOr<Request> RequestExtendedAsNeeded(const Transaction& transaction);

// ---- for servers ----

bool HasReceipts(const Request& request);

void AppendStep(const Step& step, std::string* out);
// Receipts, if there are any, follow at the end of a request's body or a
// Decide.
void AppendTransaction(const Transaction& transaction, std::string* out);
bool ReadTransaction(Reader* in, Transaction* out,
                     size_t max_steps = kMaxExtendedSteps);
void AppendReceipts(const Transaction& transaction, std::string* out);
bool ReadReceipts(Reader* in, Transaction* out);  // to the end of the input
std::optional<Transaction> DecodeTransaction(absl::string_view bytes);

// Why a branch cannot run.
struct StepRejection {
  enum class Reason : uint8_t { kValue, kResultTooLarge, kTooMuchData };
  Reason reason = Reason::kValue;
  uint64_t position = 0;  // in the branch
  // Of kValue, as for DescribeRejection().
  Code code = Code::kValueTooLarge;
  std::optional<std::string> start;
  bool operator==(const StepRejection&) const = default;
};

// What a branch returns if it is chosen.
struct BranchOutcome {
  std::optional<StepRejection> rejection;
  std::vector<StepResult> results;  // empty with a rejection
  bool operator==(const BranchOutcome&) const = default;
};
void AppendBranchOutcome(const BranchOutcome& outcome, std::string* out);
bool ReadBranchOutcome(Reader* in, BranchOutcome* out);

// The answer to a transaction, as sessions store it and frames carry it.
std::string EncodeTransactionAnswer(Branch chosen,
                                    const BranchOutcome& outcome);
std::string EncodeTransactionAnswer(const TransactionResult& result);
// Code::kInternal if the answer is malformed.
Result ResultOfTransaction(absl::string_view answer);
Result ResultOfTransaction(Branch chosen, BranchOutcome outcome);

}  // namespace kv739::kv

#endif  // KV739_KV_REQUEST_TRANSACTION_H_
