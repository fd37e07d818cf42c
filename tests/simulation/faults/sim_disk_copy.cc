#include "tests/simulation/faults/sim_disk_copy.h"

#include <memory>

#include "kv/format/records.h"

namespace kv739::world {

DiskCopy CopyDisk(const wal::FakeFileSystem& files, const kv::Engine& store,
                  const SimDirectory& directory) {
  DiskCopy copy;
  for (const std::string& path : files.Paths()) {
    copy.files.emplace_back(path, files.Contents(path));
  }
  store.NewView()
      ->Scan("", kv::GroupBegin(raft::kNoGroup),
             [&](absl::string_view key, absl::string_view value) {
               copy.records.emplace_back(key, value);
               return true;
             })
      .IgnoreError();
  copy.directory = directory;
  return copy;
}

absl::Status PutBack(const DiskCopy& copy, wal::FakeFileSystem* files,
                     kv::Engine* store, SimDirectory* directory) {
  for (const auto& [path, bytes] : copy.files) files->SetContents(path, bytes);
  const std::unique_ptr<kv::Batch> batch = store->NewBatch();
  for (const auto& [key, value] : copy.records) batch->Put(key, value);
  absl::Status status = store->Apply(batch.get());
  if (!status.ok()) return status;
  *directory = *copy.directory;
  return store->Flush();
}

}  // namespace kv739::world
