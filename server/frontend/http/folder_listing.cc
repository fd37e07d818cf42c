#include "server/frontend/http/folder_listing.h"

#include <iterator>

#include "kv/base/types.h"

namespace kv739::gateway {

// A name that is dropped sorts after all that stay, and so it never returns:
// the counts of the remaining folders are exact.
template <typename Names>
void FolderListing::Trim(Names* names) {
  if (names->size() <= limit_) return;
  names->erase(std::prev(names->end()));
  truncated_ = true;
}

void FolderListing::Add(absl::string_view key) {
  ++added_;
  const size_t at = delimiter_.empty() ? absl::string_view::npos
                                       : key.find(delimiter_, prefix_.size());
  if (at == absl::string_view::npos) {
    keys_.emplace(key);
    Trim(&keys_);
  } else {
    ++folders_[std::string(key.substr(0, at + delimiter_.size()))];
    Trim(&folders_);
  }
}

size_t FolderListing::bytes() const {
  constexpr size_t kNodeBytes = 96;
  return (folders_.size() + keys_.size()) * (kv::kMaxKeyBytes + kNodeBytes);
}

}  // namespace kv739::gateway
