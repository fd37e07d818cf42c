// What no store and no consensus can undo by itself: most replicas lose the
// same key, as when one of them handed on less than it had; people put servers
// back to copies of their disks, or give most of them new ones.
#ifndef KV739_TESTS_SIMULATION_FAULTS_WORLD_LOSSES_H_
#define KV739_TESTS_SIMULATION_FAULTS_WORLD_LOSSES_H_

#include <string>

namespace kv739::world {

class World;

class Losses {
 public:
  explicit Losses(World* world) : world_(world) {}

  // Once in a world. First puts a key of its own; then all members but one lose
  // it. In the end all must have it again.
  void LoseKeyOfMost();
  // Once in a world. First copies each server's disk, one after the other; then
  // stops all and puts all but one back to their copies. In the end nobody is
  // left behind.
  void CopyOrPutBack();
  // All stop, and most start on empty disks, before or after those that keep
  // theirs. A while later they have their own again: nothing has happened.
  void StartMostOnNewDisks();
  void PutDisksBack();

 private:
  enum class Stage { kNothing, kPrepared, kDone };
  World* const world_;
  Stage key_ = Stage::kNothing;
  Stage copies_ = Stage::kNothing;
};

// Who is a member of its group and lacks the key, or "".
std::string WhoLacksTheKey(World* world);

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_FAULTS_WORLD_LOSSES_H_
