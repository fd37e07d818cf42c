// A generation of a BufferTable: the changes between two cuts, one record a
// key. It is filled by the table, then frozen, and changes no more.
#ifndef KV739_KV_BUFFER_GENERATION_H_
#define KV739_KV_BUFFER_GENERATION_H_

#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "absl/strings/string_view.h"
#include "kv/store/buffer_record.h"
#include "kv/store/deleted_ranges.h"

namespace kv739::kv {

// Its ranges delete the keys of the engine below, and the records with an
// earlier stamp in this and in older generations.
class BufferGeneration {
 public:
  using Sequence = std::vector<const BufferRecord*>;

  uint64_t number = 0;
  // At their positions: about as they were written, and so as they lie in
  // memory.
  std::vector<RecordRef> records;
  bool merged = false;  // then they are in the order of their keys instead
  DeletedRanges ranges;
  DeletionStamp stamp = 0;  // the table's, when the generation was frozen
  uint64_t cost = 0;

  bool empty() const { return records.empty() && ranges.empty(); }
  size_t size() const { return records.size() + ranges.size(); }

  // Of a frozen one: the records in the order of their keys, which is made when
  // it is first asked for. Any thread.
  const Sequence& Sorted() const;

  // The end of two that follow each other, with the number of the newer one.
  static std::shared_ptr<const BufferGeneration> Merge(
      const BufferGeneration& older, const BufferGeneration& newer);

 private:
  mutable std::once_flag sorted_once_;
  mutable Sequence sorted_;
};

}  // namespace kv739::kv

#endif  // KV739_KV_BUFFER_GENERATION_H_
