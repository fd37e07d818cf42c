// Gets in one round trip. The leader answers at once, and the engine confirms
// that it still led by asking other voters, the witnesses, for their terms.
// docs/internals/raft.md#reads-in-one-round-trip has the argument.
//
// Whenever the reports do not suffice, the get is sent again, and the leader
// confirms it. So only speed depends on whom the engine asks.
#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "client/engine/engine.h"
#include "kv/base/fields.h"
#include "kv/request/witness.h"
#include "raft/planted.h"
#include "raft/probe.h"

namespace kv739::client {
namespace {

// With more operations in flight, one round of the leader costs less than the
// reports of all the gets that it serves.
constexpr size_t kMaxPendingWithWitnesses = 128;
// The pause after a witness has failed, or a leader has confirmed a get itself.
constexpr Instant kWitnessPause = 1000 * kMillisecond;
// A report is late after twice the time of the leader's answer and this much.
// A witness that is so far away saves little over the leader's own round.
constexpr Instant kReportSlack = 2 * kMillisecond;
// Once a late report has arrived, its pause is at most this multiple of its
// time, because a busy host delays some reports by a few milliseconds.
constexpr Instant kPausePerLateReport = 16;
// The pause doubles with each late report in a row, up to this many times.
constexpr int kMaxPauseDoublings = 8;

Instant Doubled(Instant pause, int late_reports) {
  return pause << std::clamp(late_reports - 1, 0, kMaxPauseDoublings);
}

}  // namespace

struct Question : Operation {
  explicit Question(NodeIndex to)
      : Operation(kv::Request{{kv::Action::kTerms}}), node(to) {}

  // 0 unless the server has reported one.
  raft::Term TermOf(raft::GroupId of) const {
    const size_t at = absl::c_find(asked.groups, of) - asked.groups.begin();
    return at < report.terms.size() ? report.terms[at] : raft::Term();
  }

  const NodeIndex node;
  kv::TermQuestion asked;
  kv::TermReport report;
  Instant sent_at = kNever;
  bool is_late = false;                // and has paused its witness
  std::vector<uint64_t> waiting_tags;  // of gets that the leader has answered
};

bool Engine::MayUseWitnesses(const Operation& get, NodeIndex leader) const {
  const kv::Request& request = get.request;
  if (request.action != kv::Action::kGet || request.stale || request.InView() ||
      get.tried || pending_ - background_ > kMaxPendingWithWitnesses ||
      router_.epoch() == 0 || !router_.map().opened() ||
      router_.AddressOf(leader) == options_.own_address) {
    return false;
  }
  const auto paused = witnesses_paused_until_.find(get.group);
  return paused == witnesses_paused_until_.end() || now_ >= paused->second;
}

void Engine::AskWitnesses(Operation* get, NodeIndex leader) {
  const size_t members = router_.MemberCount(get->group);
  size_t first = 0;
  while (first < members && router_.Member(get->group, first) != leader)
    ++first;
  // The quickest ones. Of equals, those after the leader, so that the groups of
  // one leader share their questions.
  absl::InlinedVector<std::pair<Instant, size_t>, 8> order;
  for (size_t n = first + 1; n < first + members; ++n) {
    const NodeIndex node = *router_.Member(get->group, n);
    const Witness& witness = QueueOf(node).witness;
    if (now_ < witness.paused_until || !Admits(node)) continue;
    Instant time = witness.usual_time / kMillisecond;
    if (router_.health(node).state() == ServerHealth::State::kDown)
      time = kNever;
    if (router_.AddressOf(node) == options_.own_address) time = -1;
    order.emplace_back(time, n);
  }
  if (order.size() < members / 2) return;
  absl::c_sort(order);
  order.resize(members / 2);
  for (const auto& [time, n] : order) {
    get->questions.push_back(Ask(*router_.Member(get->group, n), get->group));
  }
  // A get must not wait for a connection. Its question opens one for later.
  get->asks_witnesses =
      !order.empty() && absl::c_all_of(get->questions, [this](const auto& q) {
        return router_.health(q->node).connected();
      });
}

// A question is shared only until it is sent.
std::shared_ptr<Question> Engine::Ask(NodeIndex node, raft::GroupId group) {
  std::shared_ptr<Question>& last = QueueOf(node).witness.question;
  if (KV739_PLANTED(R9_report_from_before_the_call) && last != nullptr &&
      last->TermOf(group)) {
    return last;
  }
  if (last == nullptr || last->sent_at != kNever ||
      last->phase == Phase::kDone ||
      last->asked.groups.size() == kv::kMaxAskedTerms) {
    last = std::make_shared<Question>(node);
    last->group = raft::kNoGroup;
    last->phase = Phase::kTrying;
    last->deadline = now_ + kFirstTryTimeout;
    timers_.Arm(last, last->deadline);
    AddAttempt(last, node);
  }
  if (!absl::c_linear_search(last->asked.groups, group)) {
    last->asked.groups.push_back(group);
  }
  return last;
}

// Questions are announced only when one of their gets leaves. Gets that wait
// for one message to the leader then share one message to each witness.
void Engine::OnTaken(Operation* operation) {
  if (operation->IsQuestion()) {
    auto* const question = static_cast<Question*>(operation);
    question->sent_at = now_;
    question->mutable_request().value = kv::EncodeFields(question->asked);
  }
  for (const std::shared_ptr<Question>& question : operation->questions) {
    if (question->sent_at != kNever) continue;
    Announce(question->node);
    questions_due_ = true;
  }
}

void Engine::EndQuestion(const OperationPtr& operation) {
  auto& question = static_cast<Question&>(*operation);
  if (question.result.ok()) {
    question.report = kv::DecodeFields<kv::TermReport>(question.result.value)
                          .value_or(kv::TermReport());
  }
  Witness& witness = QueueOf(question.node).witness;
  if (!question.report.server) {
    if (question.sent_at != kNever ||
        !router_.health(question.node).connected()) {
      witness.PauseUntil(now_ + kWitnessPause);
    }
  } else if (now_ >= witness.paused_until) {
    witness.late_reports = 0;
    witness.usual_time =
        witness.usual_time == 0
            ? now_ - question.sent_at
            : (3 * witness.usual_time + now_ - question.sent_at) / 4;
  } else if (question.is_late) {
    const Instant pause = kPausePerLateReport * (now_ - question.sent_at);
    witness.paused_until = std::min(
        witness.paused_until, now_ + Doubled(pause, witness.late_reports));
  }
  for (const uint64_t tag : std::exchange(question.waiting_tags, {})) {
    const auto attempt = attempts_.find(tag);
    if (closed_ || attempt == attempts_.end()) continue;
    const OperationPtr get = attempt->second.operation;
    if (get->awaits_reports()) CountReports(get);
  }
}

void Engine::OnConditionalAnswer(const OperationPtr& get, kv::Result&& answer) {
  const uint64_t tag = answer.tag;
  if (!get->asks_witnesses || get->attempts.back() != tag) {
    return DropAttempt(tag, /*refused=*/true);  // another attempt has followed
  }
  get->result = std::move(answer);
  CountReports(get);
  if (!get->awaits_reports()) return;
  for (const std::shared_ptr<Question>& question : get->questions) {
    if (question->phase != Phase::kDone) question->waiting_tags.push_back(tag);
  }
  get->next_step = now_ + (now_ - get->tried_at) + kReportSlack;
  ArmNext(get);
}

void Engine::CountReports(const OperationPtr& get) {
  kv::ReadCondition condition =
      kv::DecodeFields<kv::ReadCondition>(*get->result.condition)
          .value_or(kv::ReadCondition{.needed = UINT32_MAX});
  // The key's slot has moved, so the witnesses were asked about another group.
  if (condition.group != get->group &&
      !KV739_PLANTED(R9_terms_of_another_group)) {
    get->questions.clear();
  }
  uint32_t agreed = 0;
  bool open = false;
  for (const std::shared_ptr<Question>& question : get->questions) {
    const kv::TermReport& report = question->report;
    if (question->phase != Phase::kDone) {
      open = true;
    } else if (report.generation == condition.generation &&
               question->TermOf(get->group) == condition.term &&
               // Two addresses may lead to one server, which counts once.
               (std::erase(condition.others, report.server) > 0 ||
                KV739_PLANTED(R9_majority_of_an_outdated_configuration))) {
      ++agreed;
    } else {
      QueueOf(question->node).witness.PauseUntil(now_ + kWitnessPause);
    }
  }
  if (agreed < condition.needed) {
    if (!open) AskLeaderToConfirm(get);
    return;
  }
  KV739_PROBE(client_confirms_a_read);
  kv::Result answer = std::exchange(get->result, {});
  answer.condition = nullptr;
  ForgetWitnesses(get.get());
  const NodeIndex leader = attempts_.at(answer.tag).node;
  OnAnswer(leader, std::move(answer));
}

void Engine::AskLeaderToConfirm(const OperationPtr& get) {
  KV739_PROBE(client_cannot_confirm_a_read);
  for (const std::shared_ptr<Question>& question : get->questions) {
    Witness& witness = QueueOf(question->node).witness;
    if (question->phase == Phase::kDone || now_ < witness.paused_until)
      continue;
    question->is_late = true;
    witness.PauseUntil(now_ + Doubled(kWitnessPause, ++witness.late_reports));
  }
  DropAttempts(get);
  get->doubt = 0;
  Send(get);
}

void Engine::OnLeaderConfirmed(raft::GroupId group) {
  witnesses_paused_until_[group] = now_ + kWitnessPause;
}

void Engine::ForgetWitnesses(Operation* get) {
  get->questions.clear();
  get->asks_witnesses = false;
  get->result.condition = nullptr;
}

}  // namespace kv739::client
