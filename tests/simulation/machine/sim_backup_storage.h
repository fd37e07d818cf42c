// A backup's storage as a program sees it. Calls take time, and the program may
// crash before or after their effect. With Fault::kStorageFaults they fail,
// also after their effect, and the storage is away or full at times.
#ifndef KV739_TESTS_SIMULATION_MACHINE_SIM_BACKUP_STORAGE_H_
#define KV739_TESTS_SIMULATION_MACHINE_SIM_BACKUP_STORAGE_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "client/backup/storage.h"
#include "tests/support/raft/sim_random.h"
#include "tests/support/storage/memory_storage.h"

namespace kv739::world {

class SimProgram;
class World;

class SimBackupStorage : public backup::Storage {
 public:
  // Is told of each file that was stored or deleted.
  using Changed = std::function<void(const std::string& name)>;

  SimBackupStorage(World* world, SimProgram* program,
                   backup::MemoryStorage* files, uint64_t seed,
                   Changed changed);

  // Now and then it is away or full, until the calm.
  void MakeFaults();
  uint64_t failed_calls() const { return failed_calls_; }

  absl::Status Put(const std::string& name, absl::string_view bytes) override;
  absl::StatusOr<std::string> Get(const std::string& name) override;
  absl::StatusOr<std::vector<backup::StoredFile>> List() override;
  absl::Status Delete(const std::string& name) override;
  std::string url() const override { return files_.url(); }

 private:
  // To the storage, or back.
  absl::Status Travel();

  World* const world_;
  SimProgram& program_;
  backup::MemoryStorage& files_;
  const Changed changed_;
  sim::SimRandom random_;
  const uint64_t longest_nanos_;
  uint64_t failures_ = 0;  // per mille
  uint64_t failed_calls_ = 0;
  uint64_t away_until_ = 0;
  uint64_t full_until_ = 0;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_MACHINE_SIM_BACKUP_STORAGE_H_
