// Follows the events of one watch through the model's histories, from its start
// and across resumptions.
//
//   P19 the events of a key are exactly its changes, in order, from an instant
//       of the watch's start or from the value that was listed
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_WATCH_TRACE_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_WATCH_TRACE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/simulation/checks/sim_model.h"

namespace kv739::world {

class WatchTrace {
 public:
  // `keys` are those that the watch matches. It was opened at `opened_step`.
  WatchTrace(const Model* model, std::vector<std::string> keys, bool lists,
             uint64_t opened_step)
      : model_(model),
        keys_(std::move(keys)),
        lists_(lists),
        opened_(opened_step) {}

  // Watcher::started() is true.
  void OnStarted();
  // Both return what is wrong or missing; empty: nothing.
  std::string OnEvent(const kv::WatchEvent& event);
  std::string Missing();

 private:
  // Indexes into a key's history: the changes that its next event may be.
  using Positions = std::vector<size_t>;

  Positions& PositionsOf(const std::string& key);
  Positions AfterListing(const KeyHistory& history,
                         const ModelValue& listed) const;
  std::string OnListed(const kv::WatchEvent& event);

  const Model* model_;
  std::vector<std::string> keys_;
  bool lists_;
  uint64_t opened_;
  // The latest step at which the watch can have started or listed.
  std::optional<uint64_t> began_;
  bool synced_ = false;
  std::map<std::string, Positions> next_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_WATCH_TRACE_H_
