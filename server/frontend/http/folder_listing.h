// Sorts the keys with a prefix into folders and keys, in whatever order they
// come, and keeps only the first names of both. Pure.
#ifndef KV739_SERVER_GATEWAY_FOLDER_LISTING_H_
#define KV739_SERVER_GATEWAY_FOLDER_LISTING_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"

namespace kv739::gateway {

class FolderListing {
 public:
  // An empty delimiter makes no folders.
  FolderListing(std::string prefix, std::string delimiter, size_t limit)
      : prefix_(std::move(prefix)),
        delimiter_(std::move(delimiter)),
        limit_(limit) {}

  // `key` starts with the prefix.
  void Add(absl::string_view key);

  const std::string& prefix() const { return prefix_; }
  const std::string& delimiter() const { return delimiter_; }
  // With the number of keys in each, at any depth. A name ends with the
  // delimiter.
  const std::map<std::string, uint64_t>& folders() const { return folders_; }
  const std::set<std::string>& keys() const { return keys_; }
  uint64_t added() const { return added_; }
  bool truncated() const { return truncated_; }  // by the limit
  // An upper bound of the memory that the names take.
  size_t bytes() const;

 private:
  template <typename Names>
  void Trim(Names* names);

  const std::string prefix_;
  const std::string delimiter_;
  const size_t limit_;
  std::map<std::string, uint64_t> folders_;
  std::set<std::string> keys_;
  uint64_t added_ = 0;
  bool truncated_ = false;
};

}  // namespace kv739::gateway

#endif  // KV739_SERVER_GATEWAY_FOLDER_LISTING_H_
