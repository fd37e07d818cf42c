// What every Storage promises, and helpers of its tests.
#ifndef KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_STORAGE_CONTRACT_H_
#define KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_STORAGE_CONTRACT_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/backup/storage.h"

namespace kv739::backup {

// A null `value` unsets the variable.
class ScopedVariable {
 public:
  ScopedVariable(const char* name, const char* value) : name_(name) {
    if (const char* old = std::getenv(name)) old_ = old;
    Set(value);
  }
  ~ScopedVariable() { Set(old_ ? old_->c_str() : nullptr); }
  ScopedVariable(const ScopedVariable&) = delete;
  ScopedVariable& operator=(const ScopedVariable&) = delete;

 private:
  void Set(const char* value) {
    value == nullptr ? ::unsetenv(name_) : ::setenv(name_, value, 1);
  }

  const char* const name_;
  std::optional<std::string> old_;
};

inline testing::AssertionResult Fails(const absl::Status& status,
                                      absl::StatusCode code,
                                      absl::string_view text) {
  if (status.code() == code && absl::StrContains(status.message(), text)) {
    return testing::AssertionSuccess();
  }
  return testing::AssertionFailure() << status;
}

// "NAME:BYTES" for each file, or the error.
inline std::vector<std::string> Listed(Storage& storage) {
  const auto files = storage.List();
  if (!files.ok()) return {files.status().ToString()};
  std::vector<std::string> lines;
  for (const StoredFile& file : *files) {
    lines.push_back(absl::StrCat(file.name, ":", file.bytes));
  }
  return lines;
}

// The contents, or the error.
inline std::string Fetched(Storage& storage, const std::string& name) {
  absl::StatusOr<std::string> bytes = storage.Get(name);
  return bytes.ok() ? *std::move(bytes) : bytes.status().ToString();
}

// `storage` is empty before and after.
inline void ExpectStorageContract(Storage& storage, size_t large_bytes,
                                  bool skips_earlier_names = true) {
  using Lines = std::vector<std::string>;
  const absl::Status ok;
  EXPECT_EQ(Listed(storage), Lines());
  EXPECT_TRUE(
      Fails(storage.Get("b/1").status(), absl::StatusCode::kNotFound, "b/1"));
  EXPECT_EQ(storage.Delete("b/1"), ok);

  std::string large(large_bytes, '\0');
  for (size_t i = 0; i < large.size(); i += 7) large[i] = static_cast<char>(i);
  const std::pair<std::string, std::string> files[] = {
      {"b/2", large}, {"b/10", ""}, {"b-c/x_y.z", {"\0\r\n", 3}}, {"a", "1"}};
  for (const auto& [name, bytes] : files) {
    ASSERT_EQ(storage.Put(name, bytes), ok);
  }
  EXPECT_EQ(storage.Put("a", "1"), ok) << "a retry";
  for (const auto& [name, bytes] : files) {
    EXPECT_TRUE(Fetched(storage, name) == bytes) << name;
  }
  EXPECT_EQ(Listed(storage), Lines({"a:1", "b-c/x_y.z:3", "b/10:0",
                                    absl::StrCat("b/2:", large_bytes)}));
  std::vector<StoredFile> later = storage.ListAfter("b/15").value();
  ASSERT_EQ(later.size(), skips_earlier_names ? 1u : 4u);
  EXPECT_EQ(later.back(), (StoredFile{"b/2", large_bytes}));
  const std::vector<StoredFile> first = storage.ListFirst({"b", "c"}).value();
  EXPECT_EQ(first.size(), skips_earlier_names ? 2u : 4u);
  EXPECT_EQ(first.back(), later.back());
  const std::vector<StoredFile> top = storage.ListTop().value();
  EXPECT_EQ(top.front(), (StoredFile{"a", 1}));
  EXPECT_EQ(top.back().name, skips_earlier_names ? "b/" : "b/2");

  for (const char* name :
       {"", "/a", "a/", "../a", "b/..", ".", "b/c/d", "A", "a?b", "a b"}) {
    EXPECT_TRUE(absl::IsInvalidArgument(storage.Put(name, "x"))) << name;
    EXPECT_TRUE(absl::IsInvalidArgument(storage.Get(name).status())) << name;
    EXPECT_TRUE(absl::IsInvalidArgument(storage.Delete(name))) << name;
  }

  for (const auto& [name, bytes] : files) {
    EXPECT_EQ(storage.Delete(name), ok);
    EXPECT_TRUE(absl::IsNotFound(storage.Get(name).status())) << name;
  }
  EXPECT_EQ(Listed(storage), Lines());
}

}  // namespace kv739::backup

#endif  // KV739_TESTS_UNIT_CLIENT_BACKUP_STORAGES_STORAGE_CONTRACT_H_
