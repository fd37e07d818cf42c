#include "tests/fault/model/backup/row.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "tests/fault/model/backup/commands.h"

namespace kv739::test {
namespace {

constexpr char kRowPrefix[] = "row/";

std::string RowKey(size_t number) { return absl::StrCat(kRowPrefix, number); }

}  // namespace

absl::Status Row::WriteNext(Client& client) {
  const size_t number = writes_.size() + 1;
  const int64_t began_ms = UnixMillisNow();
  const Answer answer = client.Put(RowKey(number), absl::StrCat(number));
  if (!answer.ok()) {
    return absl::UnavailableError(
        absl::StrCat("put ", RowKey(number), ": ", answer.error));
  }
  writes_.push_back({began_ms, UnixMillisNow()});
  return absl::OkStatus();
}

absl::StatusOr<size_t> Row::CheckRestored(Client& restored, int64_t from_ms,
                                          int64_t to_ms) const {
  const absl::StatusOr<ScannedKeys> keys = ScanPrefix(restored, kRowPrefix);
  if (!keys.ok()) return keys.status();
  const size_t length = keys->size();
  for (size_t number = 1; number <= length; ++number) {
    const auto found = keys->find(RowKey(number));
    if (number > size() || found == keys->end() ||
        found->second.value != absl::StrCat(number)) {
      return absl::DataLossError(absl::StrCat("the row has ", length,
                                              " keys, but ", RowKey(number),
                                              " is missing or wrong"));
    }
  }
  if (length < size() && writes_[length].acknowledged_ms < from_ms) {
    return absl::DataLossError(absl::StrCat(
        RowKey(length + 1), " is missing, although it was acknowledged ",
        from_ms - writes_[length].acknowledged_ms, " ms before the cut"));
  }
  if (length > 0 && writes_[length - 1].began_ms > to_ms) {
    return absl::DataLossError(absl::StrCat(
        RowKey(length), " is there, although its write began ",
        writes_[length - 1].began_ms - to_ms, " ms after the cut"));
  }
  return length;
}

}  // namespace kv739::test
