// P57: a client accepts a get that its leader has not confirmed only after a
// majority of that leader's voters has reported the leader's term, in response
// to questions that were sent after the get began.
//
// A history shows a violation only if a newer leader has overwritten the key in
// just that moment. This check sees every one. Each client has its own.
#ifndef KV739_TESTS_SIMULATION_CHECKS_SIM_WITNESSES_H_
#define KV739_TESTS_SIMULATION_CHECKS_SIM_WITNESSES_H_

#include <cstdint>
#include <map>
#include <tuple>
#include <vector>

#include "client/engine/engine.h"
#include "kv/request/witness.h"
#include "tests/simulation/checks/sim_checks.h"

namespace kv739::world {

class WitnessCheck {
 public:
  void OnBegin(const client::Operation& operation);
  void OnSent(const client::Outgoing& out);
  // A server with these replicas is about to handle the request, or has done
  // so.
  using Replicas = std::map<raft::GroupId, SeenReplica>;
  void OnHandled(uint64_t tag, const Replicas& replicas);
  void OnAnswer(const kv::Result& answer, raft::NodeId server);
  // False for a violation.
  bool OnEnd(const client::Operation& operation);

 private:
  struct Attempt {
    raft::NodeId leader;
    bool conditional = false;
    raft::GroupId group;
    std::vector<Replicas> states;  // of the leader, while it had the get
  };
  struct Get {
    uint64_t began = 0;
    uint64_t tag = 0;  // of its attempt with witnesses
  };
  struct Question {
    uint64_t sent = 0;
    kv::TermQuestion asked;
  };

  bool HasMajority(const Get& get, const Attempt& attempt, raft::Term term,
                   const std::vector<raft::NodeId>& voters) const;

  uint64_t events_ = 0;  // orders them, also within one instant
  std::map<const client::Operation*, Get> gets_;
  std::map<uint64_t, Attempt> attempts_;
  std::map<uint64_t, Question> questions_;
  // When the newest question was sent that has got this report.
  std::map<std::tuple<raft::NodeId, raft::GroupId, raft::Term>, uint64_t>
      reports_;
};

}  // namespace kv739::world

#endif  // KV739_TESTS_SIMULATION_CHECKS_SIM_WITNESSES_H_
