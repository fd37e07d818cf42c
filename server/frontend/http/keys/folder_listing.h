// Sorts the keys with a prefix into folders and keys, and keeps the first
// `limit` names. Pure.
#ifndef KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDER_LISTING_H_
#define KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDER_LISTING_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/request/scan_page.h"

namespace kv739::http_frontend {

class FolderListing {
 public:
  struct Item {
    bool is_folder = false;  // then its name ends with the delimiter
    uint64_t keys = 0;       // that were seen, at any depth
    bool skipped = false;    // the folder has more keys than were seen
  };

  // An empty delimiter makes no folders.
  FolderListing(std::string prefix, std::string delimiter, size_t limit)
      : prefix_(std::move(prefix)),
        delimiter_(std::move(delimiter)),
        limit_(limit) {}

  // Takes the next page of a range. Returns the key to continue from, which is
  // after all keys of the listed folders, or none if no name is left.
  std::optional<std::string> AddInOrder(const kv::ScanPage& page);

  const std::string& prefix() const { return prefix_; }
  const std::string& delimiter() const { return delimiter_; }
  const std::map<std::string, Item>& items() const { return items_; }
  bool full() const { return items_.size() == limit_; }
  // An upper bound of the memory that the names take.
  size_t bytes() const;

 private:
  // Empty if the key is in no folder.
  absl::string_view FolderOf(absl::string_view key) const;
  void Add(absl::string_view key);

  const std::string prefix_;
  const std::string delimiter_;
  const size_t limit_;
  std::map<std::string, Item> items_;
};

}  // namespace kv739::http_frontend

#endif  // KV739_SERVER_FRONTEND_HTTP_KEYS_FOLDER_LISTING_H_
