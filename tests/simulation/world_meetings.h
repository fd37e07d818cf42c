// Which pairs of faults have met in one world. A pair has met if both have
// taken effect within two seconds; being in the world's profile is not enough.
#ifndef KV739_TESTS_SIMULATION_WORLD_MEETINGS_H_
#define KV739_TESTS_SIMULATION_WORLD_MEETINGS_H_

#include <array>
#include <bitset>
#include <cstdint>
#include <string>

#include "tests/simulation/world_queue.h"

namespace kv739::world {

class Meetings {
 public:
  // A condition that lasts. It is noted repeatedly.
  enum class Strain : uint8_t {
    kOverload,    // a leader reports it
    kSickServer,  // that server runs
    kCatchUp,     // a follower receives a slow snapshot
    kColdKeys,    // a read waits for the disk
    kOutage,      // all servers stop, or start again
  };
  enum class Event : uint8_t {
    kCrash,      // apart from those that a strain causes
    kPartition,  // between running servers
    kMove,       // it takes a step
    kBackup,     // it stores or deletes a file
  };
  static constexpr size_t kStrains = 5;
  static constexpr size_t kEvents = 4;
  using Pairs = std::bitset<kStrains * kEvents>;

  explicit Meetings(const EventQueue* queue) : queue_(queue) {}

  void Note(Strain strain);
  void Note(Event event);
  const Pairs& pairs() const { return pairs_; }

  // For example "overload met a crash".
  static std::string NameOfPair(size_t pair);

 private:
  const EventQueue* const queue_;
  // Until when the last one counts.
  std::array<uint64_t, kStrains> strain_until_{};
  std::array<uint64_t, kEvents> event_until_{};
  Pairs pairs_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_WORLD_MEETINGS_H_
