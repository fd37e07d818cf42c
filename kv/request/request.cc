#include "kv/request/request.h"

#include <algorithm>
#include <mutex>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/collection/root.h"
#include "kv/request/backup.h"
#include "kv/request/batch.h"
#include "kv/request/feed.h"
#include "kv/request/hash_value.h"
#include "kv/request/queue.h"
#include "kv/request/request_keys.h"
#include "kv/request/transaction.h"
#include "kv/request/view.h"

namespace kv739::kv {
namespace {

template <typename... Parts>
absl::Status InvalidRequest(const Parts&... parts) {
  return absl::InvalidArgumentError(absl::StrCat(parts...));
}

absl::Status CheckSize(const char* what, size_t bytes, size_t limit) {
  if (bytes <= limit) return absl::OkStatus();
  return InvalidRequest(what, " has ", bytes, " bytes; the limit is ", limit);
}

bool IsPortableByte(char c) {
  return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.' || c == '/';
}

absl::Status ValidateScan(const ScanRequest& scan,
                          const RequestLimits& limits) {
  if (scan.slot >= kSlotCount) {
    return InvalidRequest("slot ", scan.slot,
                          " does not exist; the last slot is ", kSlotCount - 1);
  }
  absl::Status status =
      CheckSize("`from`", scan.from.size(),
                limits.extended ? kMaxStoredKeyBytes : limits.max_key_bytes);
  status.Update(
      CheckSize("the prefix", scan.prefix.size(), limits.longest_key()));
  return status;
}

absl::Status ValidateRange(const ScanRequest& range, bool extended) {
  // A key with a zero byte appended is the first bound after that key.
  const size_t limit = (extended ? kMaxLongKeyBytes : kMaxKeyBytes) + 1;
  absl::Status status = CheckSize("`from`", range.from.size(), limit);
  status.Update(CheckSize("`to`", range.to.size(), limit));
  if (!status.ok() || range.to.empty() || range.from <= range.to) return status;
  return InvalidRequest(
      "`from` is greater than `to`; give the lower bound first, also to read "
      "in reverse");
}

// The group of any key may be the home of a read, which leaves nothing there.
bool NamesHome(const Request& request, const Transaction& transaction) {
  return transaction.first_key() == request.key ||
         (!request.IsWrite() && AnyStep(request, [&request](const Step& step) {
           return step.key == request.key;
         }));
}

bool IsValidTurn(const Request& request) {
  using enum Extension::Reserve;
  return request.IsTransaction() && request.extension == nullptr &&
         (request.turn == kEnd ||
          (!request.IsWrite() &&
           (request.turn == kWait || request.turn == kRelease)));
}

struct Body : RequestBody {
  using Content =
      std::variant<std::monostate, Transaction, FeedRequest, BackupRequest,
                   QueuePlace, AwaitedVersion, ViewHold>;

  Action action = Action::kTransaction;
  mutable std::once_flag decoded;
  mutable Content content;

  template <typename Decoded>
  void Keep(std::optional<Decoded> valid) const {
    if (valid) content = *std::move(valid);
  }
  void Decode() const {
    if (action == Action::kWatch) return Keep(DecodeFeedRequest(encoded));
    if (action == Action::kBackup) return Keep(DecodeBackupRequest(encoded));
    if (action == Action::kQueue) return Keep(QueuePlace::Decode(encoded));
    if (action == Action::kView) return Keep(DecodeFields<ViewHold>(encoded));
    if (action == Action::kAwait) {
      return Keep(DecodeFields<AwaitedVersion>(encoded));
    }
    Keep(DecodeTransaction(encoded));
  }
};

const Body* BodyOf(const Request& request) {
  return static_cast<const Body*>(request.body.get());
}

// Null without a body.
const Body::Content* ContentOf(const Request& request) {
  const Body* const body = BodyOf(request);
  if (body == nullptr) return nullptr;
  std::call_once(body->decoded, &Body::Decode, body);
  return &body->content;
}

}  // namespace

template <typename Content>
const Content* Request::As() const {
  // Asking for another type must not decode a transaction.
  if ((IsTransaction() || IsBatch()) != std::is_same_v<Content, Transaction>)
    return nullptr;
  return std::get_if<Content>(ContentOf(*this));
}
template const Transaction* Request::As() const;
template const FeedRequest* Request::As() const;
template const BackupRequest* Request::As() const;
template const QueuePlace* Request::As() const;
template const AwaitedVersion* Request::As() const;
template const ViewHold* Request::As() const;

void Request::SetBody(const Transaction& transaction) {
  auto made = std::make_shared<Body>();
  AppendTransaction(transaction, &made->encoded);
  AppendReceipts(transaction, &made->encoded);
  body = std::move(made);
}

void Request::SetPayload(absl::string_view bytes) {
  if (!TakesBody()) {
    value.assign(bytes.data(), bytes.size());
    return;
  }
  auto made = std::make_shared<Body>();
  made->action = action;
  made->encoded = std::string(bytes);
  body = std::move(made);
}

absl::Span<const Label> AllLabels() {
  static const auto* const labels = [] {
    auto* all = new std::vector<Label>;
    for (const Action action : kActions) {
      if (action == Action::kTerms) continue;  // it is a part of a get
      all->push_back({action, false});
      if (RowOf(action).variant_name != nullptr) all->push_back({action, true});
    }
    return all;
  }();
  return *labels;
}

Result Failure(Code code, std::string message, Subcode subcode) {
  Result result;
  result.code = code;
  result.subcode = subcode;
  result.message = std::move(message);
  return result;
}

Code CodeFromWire(int number) {
  for (const Code code : kCodes) {
    if (Describe(code).wire == number) return code;
  }
  return Code::kUnknown;
}

std::optional<Action> ActionFromWire(uint64_t number) {
  if (number == 0 || number > kActions.size()) return std::nullopt;
  const auto action = static_cast<Action>(number);
  if (RowOf(action).kind == ActionRow::Kind::kInternal) return std::nullopt;
  return action;
}

absl::Status ValidateSizes(size_t key_bytes, size_t value_bytes,
                           const RequestLimits& limits) {
  if (key_bytes == 0) {
    return InvalidRequest("the key is empty; it must have 1 to ",
                          limits.longest_key(), " bytes");
  }
  if (key_bytes > limits.max_key_bytes && key_bytes > limits.longest_key()) {
    return CheckSize("the key", key_bytes, limits.longest_key());
  }
  return CheckSize("the value", value_bytes, limits.max_value_bytes);
}

absl::Status ValidateFields(const Step& step) {
  const ActionRow& row = step.row();
  if (!row.takes_value && !step.value.empty()) {
    return InvalidRequest(row.name, " does not take a value");
  }
  if (step.LacksChoice()) {
    return InvalidRequest(
        row.name, " needs either a time to live, or persist to remove it");
  }
  if (step.options.mask() == 0) return absl::OkStatus();
  for (const Option option : kOptions) {
    if (!step.options.Has(option)) continue;
    const OptionRow given = Describe(option);
    if ((row.options & MaskOf(option)) == 0) {
      return InvalidRequest(row.name, " does not take ", given.name);
    }
    const uint64_t number = step.options.Get(option);
    if (number < given.smallest || number > given.largest) {
      return InvalidRequest(given.phrase, " must be ", given.range, ", not ",
                            static_cast<int64_t>(number));
    }
  }
  if (step.options.GetSigned(Option::kMin, INT64_MIN) >
      step.options.GetSigned(Option::kMax, INT64_MAX)) {
    return InvalidRequest("min is greater than max");
  }
  if (step.IsBlind() && step.IsConditional()) {
    return InvalidRequest("a blind ", step.IsSet() ? "put (set)" : row.name,
                          " does not take if_version");
  }
  if (step.options.Has(Option::kKeepTtl) &&
      (step.options.Has(Option::kTtl) || step.IsBlind())) {
    return InvalidRequest(step.IsBlind()
                              ? "a blind put (set) does not take keep_ttl"
                              : "give either a time to live or keep_ttl");
  }
  if (step.options.Has(Option::kRenewTtl) && !step.options.Has(Option::kTtl)) {
    return InvalidRequest("renew_ttl needs a time to live");
  }
  if (step.options.Has(Option::kLease) && !step.options.Has(Option::kTtl)) {
    return InvalidRequest("lease needs a time to live");
  }
  return absl::OkStatus();
}

absl::Status ValidateStep(const Step& step, const RequestLimits& limits) {
  absl::Status status = ValidateFields(step);
  if (!status.ok() || !step.HasKey()) return status;
  const bool is_root = limits.extended && step.options.Has(Option::kHash) &&
                       ReadRootHeader(step.value);
  if (is_root || (limits.extended && step.key.size() > kMaxKeyBytes))
      [[unlikely]] {
    if (!IsOfKinds(step.key, KeyKinds::kLong) && !IsPageKey(step.key)) {
      return InvalidRequest("long keys cannot begin as those of pages do");
    }
    // The settings limit what users see, not how it is stored.
    if (is_root || IsPageKey(step.key)) {
      status = CheckSize("the value", step.value.size(), kMaxValueBytes);
      if (!IsTransientKey(step.key)) {
        status.Update(
            ValidateStep({.key = std::string(OwnerOfKey(step.key))}, limits));
      }
      if (is_root || !step.options.Has(Option::kHash)) return status;
    }
  }
  status = ValidateSizes(step.key.size(), step.value.size(), limits);
  if (!status.ok()) return status;
  if (step.options.Has(Option::kHash) && !IsEncodedHash(step.value)) {
    return InvalidRequest(
        "the value is marked as a hash, but is not an encoded hash; pass the "
        "bytes that a read of a hash returned");
  }
  const bool needs_key =
      step.row().needs_existing_key ||
      (step.action == Action::kDelete && !limits.allows_delete_if_absent);
  if (needs_key && step.IsConditional() &&
      step.options.Get(Option::kIfVersion) == 0) {
    return InvalidRequest("the expected version must be greater than 0");
  }
  if (!limits.portable_keys) return status;
  const auto bad =
      std::find_if_not(step.key.begin(), step.key.end(), IsPortableByte);
  if (bad == step.key.end()) return status;
  return InvalidRequest(
      "the key has a byte other than letters, digits and - _ . / at offset ",
      bad - step.key.begin());
}

absl::Status Validate(const Request& request, RequestLimits limits) {
  limits.extended = request.extension != nullptr;
  limits.of_pieces = request.IsOfPieces();
  if (request.InView()) [[unlikely]] {
    // Only the pages of a collection are sure to be in one group.
    if (request.at_least || (request.IsTransaction() && !limits.extended)) {
      return InvalidRequest("a view takes no transactions or session reads");
    }
  } else if (request.stale && !request.IsRead()) {
    return InvalidRequest("only reads can be stale, not ", request.row().name);
  }
  if (request.at_least && (request.action != Action::kGet || !request.stale)) {
    return InvalidRequest("only a get from any replica takes at_least");
  }
  if (request.restore != 0 && !request.IsScan() && !request.IsTransaction()) {
    return InvalidRequest("a restore does not use ", request.row().name);
  }
  absl::Status status = ValidateStep(request, limits);
  if (!status.ok() || request.HasKey()) return status;
  if (request.IsScan()) return ValidateScan(*request.scan, limits);
  if (request.IsRange()) return ValidateRange(*request.scan, limits.extended);
  if (request.IsRedisBatch()) {
    limits.extended = true;
    return ValidateSizes(request.key.size(), 0, limits);
  }
  if (!request.TakesBody()) return status;
  if (request.IsBatch()) return ValidateBatch(request, limits);
  if (request.TakesTurn() && !IsValidTurn(request)) {
    return InvalidRequest("malformed reservation");
  }
  if (const auto* transaction = request.As<Transaction>()) {
    const bool agrees =
        transaction->size() > 0 &&
        (limits.of_pieces ? request.IsWrite()
                          : NamesHome(request, *transaction) &&
                                transaction->Writes() == request.IsWrite());
    return agrees ? ValidateTransaction(*transaction, limits)
                  : InvalidRequest("malformed transaction");
  }
  if (request.action == Action::kView) return ValidateViewRequest(request);
  const bool is_backup = request.action == Action::kBackup;
  const bool is_queue =
      request.action == Action::kQueue || request.action == Action::kAwait;
  const Body::Content* const content = ContentOf(request);
  if (content == nullptr || std::holds_alternative<std::monostate>(*content) ||
      (is_backup ? !request.to_group : request.wait_ms > kMaxFeedWaitMs) ||
      (is_queue && request.to_group)) {
    return InvalidRequest("malformed ", request.row().name, " request");
  }
  if (is_backup) return status;
  if (is_queue) return ValidateSizes(request.key.size(), 0, limits);
  return CheckSize("the prefix", request.key.size(), limits.max_key_bytes);
}

std::string DescribeRejection(Code code,
                              std::optional<absl::string_view> start) {
  if (code == Code::kValueTooLarge) {
    return absl::StrCat("the value would be longer than ", kMaxValueBytes,
                        " bytes");
  }
  const absl::string_view why = Describe(code).rejection;
  if (code == Code::kWrongType) return std::string(why);
  if (!start) return absl::StrCat(why, "; the key does not exist");
  return absl::StrCat(
      why, "; the key holds ",
      start->size() == kRejectedBytes ? "a value that starts with " : "", "\"",
      absl::CHexEscape(*start), "\"");
}

std::string NeedsLevel(const Request& request) {
  return absl::StrCat(request.row().name, " needs feature level ",
                      request.level());
}

}  // namespace kv739::kv
