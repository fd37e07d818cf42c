// Bytes that were read: pinned in the engine, which then makes no copy, or the
// reader's own.
#ifndef KV739_KV_STORE_PINNABLE_VALUE_H_
#define KV739_KV_STORE_PINNABLE_VALUE_H_

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/string_view.h"
#include "kv/base/types.h"
#include "kv/store/buffer_record.h"

namespace kv739::kv {

class PinnableValue {
 public:
  // Keeps `bytes` in the engine's cache for as long as it lives.
  struct Pinned {
    virtual ~Pinned() = default;
    absl::string_view bytes;
  };

  // Valid until this is changed or gone.
  absl::string_view bytes() const {
    if (record_) return record_->value();
    return pinned_ != nullptr ? pinned_->bytes : absl::string_view(copy_);
  }

  const BufferRecord* record() const { return record_.get(); }  // may be null
  void Pin(RecordRef record) { record_ = std::move(record); }
  void Pin(std::unique_ptr<Pinned> pinned) {
    record_ = RecordRef();
    pinned_ = std::move(pinned);
  }
  // To be filled by the engine; what was pinned is released.
  std::string* copy() {
    record_ = RecordRef();
    pinned_ = nullptr;
    return &copy_;
  }
  // Unlike an assignment, this frees the memory of a large copy.
  void Release() {
    copy()->clear();
    if (copy_.capacity() >= kLargeValueBytes) std::string().swap(copy_);
  }

 private:
  RecordRef record_;
  std::unique_ptr<Pinned> pinned_;
  std::string copy_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_STORE_PINNABLE_VALUE_H_
