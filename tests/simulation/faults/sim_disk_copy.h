// A copy of a stopped server's disk, as people make to have a way back.
#ifndef KV739_TESTS_SIMULATION_FAULTS_SIM_DISK_COPY_H_
#define KV739_TESTS_SIMULATION_FAULTS_SIM_DISK_COPY_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "kv/store/engine.h"
#include "tests/simulation/machine/sim_disk_directory.h"
#include "tests/support/storage/fake_file_system.h"

namespace kv739::world {

struct DiskCopy {
  std::vector<std::pair<std::string, std::string>> files;
  std::vector<std::pair<std::string, std::string>> records;  // of the store
  std::optional<SimDirectory> directory;

  bool empty() const { return !directory; }
};

DiskCopy CopyDisk(const wal::FakeFileSystem& files, const kv::Engine& store,
                  const SimDirectory& directory);
// To a disk that is empty.
absl::Status PutBack(const DiskCopy& copy, wal::FakeFileSystem* files,
                     kv::Engine* store, SimDirectory* directory);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_SIM_DISK_COPY_H_
