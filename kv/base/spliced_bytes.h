// A message that is built without copying its large values: they are shared,
// and spliced in between the other bytes when the message is sent.
#ifndef KV739_KV_BASE_SPLICED_BYTES_H_
#define KV739_KV_BASE_SPLICED_BYTES_H_

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/string_view.h"

namespace kv739::kv {

class SplicedBytes {
 public:
  // The bytes that are not shared. Appending to them appends to the message.
  std::string* own() { return &own_; }
  void AppendShared(std::shared_ptr<const std::string> bytes) {
    shared_bytes_ += bytes->size();
    shared_.push_back({own_.size(), std::move(bytes)});
  }

  size_t size() const { return own_.size() + shared_bytes_; }
  bool is_contiguous() const { return shared_.empty(); }

  // Calls `visit` with each non-empty part in order, leaving out the first
  // `skip` bytes of the message.
  template <typename Visit>
  void ForEachPart(size_t skip, Visit visit) const {
    const auto part = [&](absl::string_view bytes) {
      if (skip < bytes.size()) visit(bytes.substr(skip));
      skip -= std::min(skip, bytes.size());
    };
    const absl::string_view own = own_;
    size_t begin = 0;
    for (const Shared& shared : shared_) {
      part(own.substr(begin, shared.offset - begin));
      part(*shared.bytes);
      begin = shared.offset;
    }
    part(own.substr(begin));
  }

  // Keeps at most `kept_bytes` of memory for the next message.
  void Clear(size_t kept_bytes) {
    if (own_.capacity() > kept_bytes) std::string().swap(own_);
    own_.clear();
    shared_.clear();
    shared_bytes_ = 0;
  }

 private:
  struct Shared {
    size_t offset;  // in own_
    std::shared_ptr<const std::string> bytes;
  };

  std::string own_;
  std::vector<Shared> shared_;
  size_t shared_bytes_ = 0;
};

}  // namespace kv739::kv

#endif  // KV739_KV_BASE_SPLICED_BYTES_H_
