#include "tests/simulation/checks/sim_witnesses.h"

#include <algorithm>

#include "kv/base/fields.h"

namespace kv739::world {

void WitnessCheck::OnBegin(const client::Operation& operation) {
  if (operation.request.action == kv::Action::kGet) {
    gets_[&operation] = {.began = ++events_};
  }
}

void WitnessCheck::OnSent(const client::Outgoing& out) {
  const kv::Request& request = out.operation->request;
  if (request.action == kv::Action::kTerms) {
    questions_[out.tag] = {++events_,
                           *kv::DecodeFields<kv::TermQuestion>(request.value)};
  }
  const auto get = gets_.find(out.operation.get());
  if (!out.has_witnesses || get == gets_.end()) return;
  get->second.tag = out.tag;
  attempts_[out.tag] = {};
}

void WitnessCheck::OnHandled(uint64_t tag, const Replicas& replicas) {
  const auto attempt = attempts_.find(tag);
  if (attempt != attempts_.end()) attempt->second.states.push_back(replicas);
}

void WitnessCheck::OnAnswer(const kv::Result& answer, raft::NodeId server) {
  if (const auto attempt = attempts_.find(answer.tag);
      attempt != attempts_.end()) {
    attempt->second.conditional = answer.condition != nullptr;
    attempt->second.leader = server;
    attempt->second.group = answer.group;
  }
  const auto question = questions_.extract(answer.tag);
  if (question.empty() || !answer.ok()) return;
  const auto& [sent, asked] = question.mapped();
  const kv::TermReport report = *kv::DecodeFields<kv::TermReport>(answer.value);
  for (size_t n = 0; n < asked.groups.size(); ++n) {
    uint64_t& newest = reports_[{server, asked.groups[n], report.terms[n]}];
    newest = std::max(newest, sent);
  }
}

bool WitnessCheck::HasMajority(const Get& get, const Attempt& attempt,
                               raft::Term term,
                               const std::vector<raft::NodeId>& voters) const {
  const size_t agreed = std::ranges::count_if(voters, [&](raft::NodeId voter) {
    const auto report = reports_.find({voter, attempt.group, term});
    return voter == attempt.leader ||
           (report != reports_.end() && report->second > get.began);
  });
  return voters.empty() || 2 * agreed > voters.size();
}

bool WitnessCheck::OnEnd(const client::Operation& operation) {
  const auto get = gets_.extract(&operation);
  if (get.empty()) return true;
  const auto attempt = attempts_.extract(get.mapped().tag);
  if (attempt.empty() || !attempt.mapped().conditional ||
      !operation.result.ok() || operation.result.tag != attempt.key()) {
    return true;
  }
  const Attempt& sent = attempt.mapped();
  return std::ranges::any_of(sent.states, [&](const Replicas& replicas) {
    const auto found = replicas.find(sent.group);
    if (found == replicas.end() || !found->second.leader) return false;
    const SeenReplica& leader = found->second;
    const raft::Configuration& members = leader.configuration;
    return HasMajority(get.mapped(), sent, leader.term, members.voters) &&
           HasMajority(get.mapped(), sent, leader.term, members.outgoing);
  });
}

}  // namespace kv739::world
