#include "kv/store/rocks_block_policy.h"

#include <utility>

#include "kv/base/types.h"

namespace kv739::kv {
namespace {

class BlockPolicy : public rocksdb::FlushBlockPolicy {
 public:
  explicit BlockPolicy(rocksdb::FlushBlockPolicy* by_size)
      : by_size_(by_size) {}

  // True ends the block before this record. An empty block must not end.
  bool Update(const rocksdb::Slice& key, const rocksdb::Slice& value) override {
    return !std::exchange(empty_, false) &&
           (value.size() >= kLargeValueBytes || by_size_->Update(key, value));
  }

 private:
  const std::unique_ptr<rocksdb::FlushBlockPolicy> by_size_;
  bool empty_ = true;
};

class BlockPolicyFactory : public rocksdb::FlushBlockBySizePolicyFactory {
 public:
  rocksdb::FlushBlockPolicy* NewFlushBlockPolicy(
      const rocksdb::BlockBasedTableOptions& options,
      const rocksdb::BlockBuilder& block) const override {
    return new BlockPolicy(
        FlushBlockBySizePolicyFactory::NewFlushBlockPolicy(options, block));
  }
};

}  // namespace

std::shared_ptr<rocksdb::FlushBlockPolicyFactory> NewBlockPolicy() {
  return std::make_shared<BlockPolicyFactory>();
}

}  // namespace kv739::kv
