#include "kv/request/transaction.h"

#include <algorithm>
#include <bit>
#include <memory>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"

namespace kv739::kv {
namespace {

bool TakesNumber(Comparison::Kind kind) {
  return kind == Comparison::Kind::kVersion ||
         kind == Comparison::Kind::kExpiry;
}

template <typename Predicate>
bool AnyBranchStep(const Transaction& transaction, Predicate holds) {
  return absl::c_any_of(transaction.branches[kThen], holds) ||
         absl::c_any_of(transaction.branches[kElse], holds);
}

std::string StepName(Branch branch, size_t position) {
  return absl::StrCat(NameOf(branch), "[", position, "]");
}

absl::Status InvalidPart(absl::string_view name, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat(name, ": ", why));
}

absl::Status ValidateComparison(const Comparison& comparison,
                                const RequestLimits& limits) {
  if ((!TakesNumber(comparison.kind) && comparison.number != 0) ||
      (comparison.kind != Comparison::Kind::kValue &&
       !comparison.value.empty())) {
    return absl::InvalidArgumentError("a comparison takes one condition");
  }
  const absl::string_view key = comparison.key;
  return ValidateSizes((limits.extended ? OwnerOfKey(key) : key).size(),
                       comparison.value.size(), limits);
}

absl::Status ValidateBranch(Branch branch, const std::vector<Step>& steps,
                            const RequestLimits& limits) {
  absl::flat_hash_map<absl::string_view, size_t> written;
  for (size_t n = 0; n < steps.size(); ++n) {
    const Step& step = steps[n];
    const auto invalid = [&](absl::string_view why) {
      return InvalidPart(StepName(branch, n), why);
    };
    if (!step.HasKey()) {
      return invalid(
          absl::StrCat(step.row().name, " cannot be part of a transaction"));
    }
    if (step.IsConditional()) {
      return invalid(
          "an operation in a transaction does not take a version; compare it "
          "in the `if` list");
    }
    if (step.InView()) return invalid("a transaction cannot read a view");
    if (step.options.Has(Option::kLease)) {
      return invalid("an operation in a transaction does not take lease");
    }
    if (step.IsBlind() && step.action == Action::kDelete) {
      return invalid("a delete in a transaction does not take blind");
    }
    if (const absl::Status status = ValidateStep(step, limits); !status.ok()) {
      return invalid(status.message());
    }
    if (!step.IsWrite() || steps.size() == 1) continue;
    const bool may_repeat = limits.extended && branch == kThen && n > 0;
    if (may_repeat && RepeatsWrite(steps[n - 1], step)) continue;
    if (written.empty()) written.reserve(steps.size() - n);
    if (const auto [first, added] = written.emplace(step.key, n); !added) {
      return invalid(absl::StrCat(StepName(branch, first->second),
                                  " already writes this key; a list may write "
                                  "a key only once"));
    }
  }
  return absl::OkStatus();
}

absl::Status ValidateTotals(const Transaction& transaction, bool extended) {
  const size_t max_steps = extended ? kMaxExtendedSteps : kMaxTransactionSteps;
  const size_t max_bytes = extended ? kMaxExtendedBytes : kMaxTransactionBytes;
  const size_t comparisons = transaction.comparisons.size();
  const size_t steps = transaction.size() - comparisons;
  if (transaction.size() == 0) {
    return absl::InvalidArgumentError(
        "the transaction is empty; it needs a comparison or an operation");
  }
  if (std::max(comparisons, steps) > max_steps) {
    return absl::InvalidArgumentError(
        absl::StrCat("the transaction has ", std::max(comparisons, steps),
                     comparisons > steps ? " comparisons" : " operations",
                     "; the limit is ", max_steps));
  }
  // An extended one can have enough parts for their encoding to matter.
  size_t bytes = 0;
  if (extended) {
    bytes = 16 * transaction.size();
    for (const std::vector<Step>& branch : transaction.branches) {
      for (const Step& step : branch) {
        bytes += kMaxVarintBytes * std::popcount(step.options.mask());
      }
    }
  }
  const auto exceeds = [&](const auto& part) {
    bytes += part.key.size() + part.value.size();
    return bytes > max_bytes;
  };
  const auto too_large = [&](absl::string_view name) {
    return InvalidPart(name, absl::StrCat("the keys and values of the "
                                          "transaction exceed the limit of ",
                                          max_bytes, " bytes"));
  };
  for (size_t n = 0; n < comparisons; ++n) {
    if (exceeds(transaction.comparisons[n])) {
      return too_large(absl::StrCat("if[", n, "]"));
    }
  }
  for (const Branch branch : kBranches) {
    for (size_t n = 0; n < transaction.branches[branch].size(); ++n) {
      if (exceeds(transaction.branches[branch][n])) {
        return too_large(StepName(branch, n));
      }
    }
  }
  return absl::OkStatus();
}

absl::Status ValidateReceipts(const Transaction& transaction,
                              const RequestLimits& limits) {
  if (transaction.receipts.empty()) return absl::OkStatus();
  size_t bytes = 0;
  for (const Receipt& receipt : transaction.receipts) {
    bytes += kReceiptOverhead + receipt.answer.size();
  }
  return limits.extended && (limits.of_pieces || transaction.Writes()) &&
                 bytes <= kMaxReceiptBytes
             ? absl::OkStatus()
             : absl::InvalidArgumentError("malformed receipts");
}

absl::StatusOr<Request> RequestWithoutBody(
    const Transaction& transaction,
    std::shared_ptr<const Extension> extension) {
  const bool of_pieces = extension != nullptr && extension->IsOfPieces();
  const absl::Status status = ValidateTransaction(
      transaction, {.extended = extension != nullptr, .of_pieces = of_pieces});
  if (!status.ok()) return status;
  Request request;
  request.extension = std::move(extension);
  request.action = of_pieces || transaction.Writes() ? Action::kTransaction
                                                     : Action::kReadTransaction;
  request.key = transaction.first_key();
  return request;
}

// Sizes a list by the count in front of it.
template <typename T>
bool ReadListSize(Reader* in, std::vector<T>* list,
                  size_t most = kMaxExtendedSteps) {
  uint64_t count = 0;
  constexpr size_t kSmallestItem = 2;
  if (!in->Varint(&count) || count > most ||
      count > in->rest().size() / kSmallestItem) {
    return false;
  }
  list->resize(count);
  return true;
}

bool ReadComparison(Reader* in, Comparison* out) {
  return in->Enum(Comparison::Kind::kPresent, &out->kind) &&
         in->Bytes(&out->key) &&
         (!TakesNumber(out->kind) || in->Varint(&out->number)) &&
         (out->kind != Comparison::Kind::kValue || in->Bytes(&out->value));
}

bool ReadTransactionStep(Reader* in, Step* out) {
  uint8_t number = 0;
  const std::optional<Action> action =
      in->Byte(&number) ? ActionFromWire(number) : std::nullopt;
  if (!action) return false;
  out->action = *action;
  return out->HasKey() && out->options.ReadFrom(in) && in->Bytes(&out->key) &&
         in->Bytes(&out->value);
}

bool ReadStepRejection(Reader* in, StepRejection* out) {
  uint8_t wire = 0;
  bool exists = false;
  if (!in->Enum(StepRejection::Reason::kTooMuchData, &out->reason) ||
      !in->Varint(&out->position) || !in->Byte(&wire) || !in->Bool(&exists)) {
    return false;
  }
  out->code = CodeFromWire(wire);
  return (out->code == Code::kValueTooLarge ||
          Describe(out->code).rejection != nullptr) &&
         (!exists || in->Bytes(&out->start.emplace()));
}

void AppendStepResults(const std::vector<StepResult>& results,
                       std::string* out) {
  AppendVarint(out, results.size());
  for (const StepResult& result : results) {
    const auto& [value, version, ttl_ms, expiry, type] = result.item();
    // 0 if the key was not found, else 1 plus the type of its value.
    out->push_back(
        static_cast<char>(result.found ? 1 + static_cast<int>(type) : 0));
    AppendFixed64(out, version);
    AppendVarint(out, expiry);
    AppendVarint(out, ttl_ms);
    AppendBytes(out, value);
  }
}

bool ReadFound(Reader* in, StepResult* out) {
  uint8_t byte = 0;
  if (!in->Byte(&byte)) return false;
  out->found = byte != 0;
  out->type = static_cast<ValueType>(out->found ? byte - 1 : 0);
  return out->type <= ValueType::kLast;
}

std::string Explain(Branch branch, const StepRejection& rejection) {
  const std::string step = StepName(branch, rejection.position);
  switch (rejection.reason) {
    case StepRejection::Reason::kValue:
      return absl::StrCat(step, ": ",
                          DescribeRejection(rejection.code, rejection.start));
    case StepRejection::Reason::kResultTooLarge:
      return absl::StrCat(
          step, ": the values in the result exceed the limit of ",
          kMaxTransactionResultBytes, " bytes; read fewer keys at once");
    case StepRejection::Reason::kTooMuchData:
      break;
  }
  return absl::StrCat("the keys of the transaction hold more than ",
                      kMaxTransactionDataBytes >> 20,
                      " MiB in one group; use fewer keys at once");
}

}  // namespace

const std::string& Transaction::first_key() const {
  if (!comparisons.empty()) return comparisons.front().key;
  return branches[branches[kThen].empty() ? kElse : kThen].front().key;
}

size_t Transaction::WritesIn(Branch branch) const {
  return absl::c_count_if(branches[branch],
                          [](const Step& step) { return step.IsWrite(); });
}

bool Transaction::NeedsDiskSpace() const {
  return AnyBranchStep(
      *this, [](const Step& step) { return step.row().needs_disk_space; });
}

bool Transaction::SetsExpiry() const {
  return AnyBranchStep(
      *this, [](const Step& step) { return step.options.Has(Option::kTtl); });
}

absl::Status ValidateTransaction(const Transaction& transaction,
                                 const RequestLimits& limits) {
  absl::Status status = ValidateTotals(transaction, limits.extended);
  status.Update(ValidateReceipts(transaction, limits));
  if (!status.ok()) return status;
  for (size_t n = 0; n < transaction.comparisons.size(); ++n) {
    status = ValidateComparison(transaction.comparisons[n], limits);
    if (!status.ok()) {
      return InvalidPart(absl::StrCat("if[", n, "]"), status.message());
    }
  }
  for (const Branch branch : kBranches) {
    status.Update(ValidateBranch(branch, transaction.branches[branch], limits));
  }
  return status;
}

absl::StatusOr<Request> RequestExtendedAsNeeded(
    const Transaction& transaction) {
  absl::StatusOr<Request> request = TransactionRequest(transaction);
  return request.ok() ? request : TransactionRequest(transaction, Extend());
}

absl::StatusOr<Request> TransactionRequest(
    const Transaction& transaction,
    std::shared_ptr<const Extension> extension) {
  auto request = RequestWithoutBody(transaction, std::move(extension));
  if (request.ok()) request->SetBody(transaction);
  return request;
}

absl::StatusOr<Request> TransactionRequest(
    Transaction&& transaction, std::shared_ptr<const Extension> extension) {
  auto request = RequestWithoutBody(transaction, std::move(extension));
  if (request.ok()) request->SetBody(std::move(transaction));
  return request;
}

void AppendStep(const Step& step, std::string* out) {
  out->push_back(static_cast<char>(step.action));
  step.options.AppendTo(out);
  AppendBytes(out, step.key);
  AppendBytes(out, step.value);
}

void AppendTransaction(const Transaction& transaction, std::string* out) {
  size_t bytes = out->size();  // about, so that large values are copied once
  ForEachKeyOf(transaction,
               [&bytes](absl::string_view key, Role, const Step* step) {
                 bytes += key.size() + 2 * kMaxVarintBytes;
                 if (step != nullptr) bytes += step->value.size();
               });
  if (bytes > out->capacity()) out->reserve(bytes);
  AppendVarint(out, transaction.comparisons.size());
  for (const Comparison& comparison : transaction.comparisons) {
    out->push_back(static_cast<char>(comparison.kind));
    AppendBytes(out, comparison.key);
    if (TakesNumber(comparison.kind)) AppendVarint(out, comparison.number);
    if (comparison.kind == Comparison::Kind::kValue) {
      AppendBytes(out, comparison.value);
    }
  }
  for (const std::vector<Step>& steps : transaction.branches) {
    AppendVarint(out, steps.size());
    for (const Step& step : steps) AppendStep(step, out);
  }
}

bool ReadTransaction(Reader* in, Transaction* out, size_t max_steps) {
  if (!ReadListSize(in, &out->comparisons, max_steps)) return false;
  for (Comparison& comparison : out->comparisons) {
    if (!ReadComparison(in, &comparison)) return false;
  }
  for (std::vector<Step>& steps : out->branches) {
    if (!ReadListSize(in, &steps, max_steps)) return false;
    for (Step& step : steps) {
      if (!ReadTransactionStep(in, &step)) return false;
    }
  }
  return true;
}

bool HasReceipts(const Request& request) {
  if (request.extension == nullptr || !request.IsWrite()) return false;
  const auto* const transaction = request.As<Transaction>();
  return transaction != nullptr && !transaction->receipts.empty();
}

void AppendReceipts(const Transaction& transaction, std::string* out) {
  if (!transaction.receipts.empty()) AppendFields(transaction.receipts, out);
}

bool ReadReceipts(Reader* in, Transaction* out) {
  if (in->done()) return true;
  return in->rest().size() <= kMaxReceiptBytes &&
         ReadFields(in, &out->receipts) && !out->receipts.empty() && in->done();
}

std::optional<Transaction> DecodeTransaction(absl::string_view bytes) {
  Reader in(bytes);
  Transaction transaction;
  if (!ReadTransaction(&in, &transaction) || !ReadReceipts(&in, &transaction)) {
    return std::nullopt;
  }
  return transaction;
}

void AppendBranchOutcome(const BranchOutcome& outcome, std::string* out) {
  out->push_back(outcome.rejection ? 1 : 0);
  if (const auto& rejection = outcome.rejection) {
    out->push_back(static_cast<char>(rejection->reason));
    AppendVarint(out, rejection->position);
    out->push_back(static_cast<char>(Describe(rejection->code).wire));
    out->push_back(rejection->start ? 1 : 0);
    if (rejection->start) AppendBytes(out, *rejection->start);
    return;
  }
  AppendStepResults(outcome.results, out);
}

bool ReadBranchOutcome(Reader* in, BranchOutcome* out) {
  bool rejected = false;
  if (!in->Bool(&rejected)) return false;
  if (rejected) return ReadStepRejection(in, &out->rejection.emplace());
  return ReadListSize(in, &out->results) &&
         std::ranges::all_of(out->results, [in](StepResult& result) {
           return ReadFound(in, &result) && in->Fixed64(&result.version) &&
                  in->Varint(&result.expiry) && in->Varint(&result.ttl_ms) &&
                  in->Bytes(&result.value);
         });
}

std::string EncodeTransactionAnswer(Branch chosen,
                                    const BranchOutcome& outcome) {
  std::string out(1, static_cast<char>(chosen));
  AppendBranchOutcome(outcome, &out);
  return out;
}

std::string EncodeTransactionAnswer(const TransactionResult& result) {
  std::string out = {static_cast<char>(result.succeeded ? kThen : kElse), 0};
  AppendStepResults(result.results, &out);
  return out;
}

uint64_t TransactionResult::bytes() const {
  constexpr uint64_t kOverhead = sizeof(StepResult);
  uint64_t bytes = kOverhead;
  for (const StepResult& step : results) bytes += kOverhead + step.value.size();
  return bytes;
}

Result ResultOfTransaction(absl::string_view answer) {
  Reader in(answer);
  Branch chosen = kThen;
  BranchOutcome outcome;
  if (!in.Enum(kElse, &chosen) || !ReadBranchOutcome(&in, &outcome) ||
      !in.done()) {
    return Failure(Code::kInternal,
                   "the result of the transaction is malformed");
  }
  return ResultOfTransaction(chosen, std::move(outcome));
}

Result ResultOfTransaction(Branch chosen, BranchOutcome outcome) {
  if (const auto& rejection = outcome.rejection) {
    return Failure(rejection->code, absl::StrCat(Explain(chosen, *rejection),
                                                 "; nothing was written"));
  }
  Result result;
  result.swapped = chosen == kThen;
  result.transaction = std::make_shared<TransactionResult>(
      TransactionResult{result.swapped, std::move(outcome.results)});
  return result;
}

}  // namespace kv739::kv
