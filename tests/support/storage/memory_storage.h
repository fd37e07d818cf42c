// A backup's storage in memory, whose calls can be made to fail.
#ifndef KV739_TESTS_SUPPORT_STORAGE_MEMORY_STORAGE_H_
#define KV739_TESTS_SUPPORT_STORAGE_MEMORY_STORAGE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "client/backup/storage.h"

namespace kv739::backup {

class MemoryStorage : public Storage {
 public:
  enum class Call : uint8_t { kPut, kGet, kList, kDelete };
  // Its error becomes the call's. The name of kList is empty.
  using Hook = std::function<absl::Status(Call call, const std::string& name)>;

  std::map<std::string, std::string> files;
  Hook before;  // a call that fails here has no effect
  Hook after;   // of kPut and kDelete, which have had their effect

  absl::Status Put(const std::string& name, absl::string_view bytes) override {
    absl::Status status = Ask(before, Call::kPut, name);
    if (!status.ok()) return status;
    files[name] = std::string(bytes);
    return Ask(after, Call::kPut, name);
  }

  absl::StatusOr<std::string> Get(const std::string& name) override {
    absl::Status status = Ask(before, Call::kGet, name);
    if (!status.ok()) return status;
    const auto file = files.find(name);
    if (file == files.end()) return absl::NotFoundError("no file " + name);
    if (file->second.size() > kMaxFileBytes) {
      return absl::DataLossError(name + " is too large");
    }
    return file->second;
  }

  absl::StatusOr<std::vector<StoredFile>> List() override {
    absl::Status status = Ask(before, Call::kList, "");
    if (!status.ok()) return status;
    std::vector<StoredFile> listing;
    listing.reserve(files.size());
    for (const auto& [name, bytes] : files) {
      listing.push_back({name, bytes.size()});
    }
    return listing;
  }

  absl::Status Delete(const std::string& name) override {
    absl::Status status = Ask(before, Call::kDelete, name);
    if (!status.ok()) return status;
    files.erase(name);
    return Ask(after, Call::kDelete, name);
  }

  std::string url() const override { return "memory://backup"; }

 private:
  static absl::Status Ask(const Hook& hook, Call call,
                          const std::string& name) {
    return hook ? hook(call, name) : absl::OkStatus();
  }
};

}  // namespace kv739::backup

#endif  // KV739_TESTS_SUPPORT_STORAGE_MEMORY_STORAGE_H_
