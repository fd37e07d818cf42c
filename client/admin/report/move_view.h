// Slots on their way from one group to another, for people and for programs.
// Values and pure functions.
#ifndef KV739_CLIENT_ADMIN_REPORT_MOVE_VIEW_H_
#define KV739_CLIENT_ADMIN_REPORT_MOVE_VIEW_H_

#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "client/admin/cluster_client.h"

namespace kv739::admin {

struct MoveView {
  uint64_t id = 0;
  uint64_t from = 0;
  uint64_t to = 0;
  std::vector<uint32_t> slots;  // sorted
  bool cancelled = false;
  // What the leader of `to` says; until it has begun, nothing.
  bool begun = false;
  uint64_t keys = 0;
  uint64_t bytes = 0;
  uint64_t left_bytes = 0;  // about, until `changes`
  bool changes = false;     // all keys are there, only changes follow
  double stalled_seconds = 0;
  std::string problem;
  // Since `from` stopped serving the slots; none before the fence.
  std::optional<double> fenced_seconds;
  bool cut_over = false;  // `to` serves the slots
  // A group that the move needs and that has no leader, as a clause; "": none.
  std::string blocked_by;
  uint64_t queued_after = 0;  // an earlier move to the same group; 0: none
  std::optional<double> bytes_per_second;  // since an earlier look
};

// The open moves of the newest map, without `blocked_by`.
std::vector<MoveView> BuildMoves(const ClusterAnswers& answers);
// What the leader that got it says is wrong with a move, open or not; "": none.
std::string ProblemOf(const ClusterAnswers& answers, uint64_t move);
// Adds to `moves` how fast they have been since `earlier`, `seconds` ago.
void AddRates(const std::vector<MoveView>& earlier, double seconds,
              std::vector<MoveView>* moves);
// Nothing has come for so long that people should hear of it.
bool StandsStill(const MoveView& move);
// No group serves its slots, for longer than a healthy cutover takes.
bool IsUnserved(const MoveView& move);
// Whether a fence of this age is an outage.
bool IsLongFence(double seconds);

// How much of it is there, from 0 to 1; none: not known.
std::optional<double> DoneShare(const MoveView& move);
// Until all keys are there, as fast as it goes now.
std::optional<double> SecondsLeft(const MoveView& move);

// "move 12: 64 slots, group 0 -> 3, 18.0 MiB (61 %), 24.0 MiB/s, 9s left"
std::string MoveText(const MoveView& move);
nlohmann::ordered_json MoveJson(const MoveView& move);

// "17", "0-99", "0-9,20": sorted, each once. The error is a sentence.
absl::StatusOr<std::vector<uint32_t>> ParseSlots(absl::string_view text);
// The owner of each slot of a whole map.
std::vector<uint64_t> OwnersOf(const v1::GetMapResponse& map);
// The moves in which the directory takes `slots` to group `to` from those that
// have them, without their ids.
std::vector<MoveView> PlanMoves(const std::vector<uint64_t>& owners,
                                const std::vector<uint32_t>& slots,
                                uint64_t to);

}  // namespace kv739::admin

#endif  // KV739_CLIENT_ADMIN_REPORT_MOVE_VIEW_H_
