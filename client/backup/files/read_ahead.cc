#include "client/backup/files/read_ahead.h"

#include <iterator>
#include <utility>
#include <vector>

#include "client/backup/files/repository.h"

namespace kv739::backup {
namespace {

constexpr uint64_t kReadAheadBytes = 32 << 20;

template <typename Iterator>
std::vector<std::string> NamesOfBatch(Iterator file, Iterator end) {
  const absl::string_view chain = FolderOf(file->first);
  std::vector<std::string> names;
  for (uint64_t bytes = 0; file != end && names.size() < kMaxBatchFiles;
       ++file) {
    bytes += file->second;
    if (bytes > kReadAheadBytes || FolderOf(file->first) != chain) break;
    names.push_back(file->first);
  }
  return names;
}

}  // namespace

absl::StatusOr<std::string> ReadAhead::Get(Storage* storage,
                                           const std::string& name) {
  const auto at = sizes_.find(name);
  if (at == sizes_.end()) return storage->Get(name);
  const auto previous = sizes_.find(std::exchange(previous_, name));
  if (previous != sizes_.end() && !fetched_.contains(name)) {
    if (std::next(previous) == at) {
      fetched_ = storage->GetMany(NamesOfBatch(at, sizes_.end()));
    } else if (std::next(at) == previous) {
      fetched_ = storage->GetMany(
          NamesOfBatch(std::make_reverse_iterator(previous), sizes_.rend()));
    }
  }
  auto file = fetched_.extract(name);
  if (file.empty()) return storage->Get(name);
  return std::move(file.mapped());
}

}  // namespace kv739::backup
