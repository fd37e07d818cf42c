#include "server/wal/file_system.h"

#include <utility>

namespace kv739::wal {
namespace {

class OnePiece final : public Filling {
 public:
  OnePiece(FileSystem* fs, std::string path, uint64_t size)
      : fs_(fs), path_(std::move(path)), size_(size) {}

  absl::StatusOr<uint64_t> Next() override {
    if (absl::Status s = fs_->CreateFilled(path_, size_); !s.ok()) return s;
    return 0;
  }

 private:
  FileSystem* const fs_;
  const std::string path_;
  const uint64_t size_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<Filling>> FileSystem::BeginFilling(
    const std::string& path, uint64_t size) {
  return std::make_unique<OnePiece>(this, path, size);
}

}  // namespace kv739::wal
