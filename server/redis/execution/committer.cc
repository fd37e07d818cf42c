#include "server/redis/execution/committer.h"

#include "raft/probe.h"
#include "server/redis/execution/pieces.h"

namespace kv739::redis {

bool Committer::AddReceipts(Evaluation* evaluation, kv::Transaction* commit) {
  const JobOwner::Terms& terms = attempt_.terms;
  if (evaluation->reply_bytes > terms.max_reply_bytes) return false;
  if (!terms.has_receipts || !commit->Writes()) return true;
  batch_.ForEachAnswers(absl::MakeSpan(evaluation->replies), &pass_,
                        [commit](const auto& owner, const auto& answers) {
                          owner->AddReceipt(answers, commit);
                        });
  if (commit->receipts.size() > 1) KV739_PROBE(redis_servers_share_a_commit);
  size_t bytes = 0;
  for (const kv::Receipt& receipt : commit->receipts) {
    bytes += kv::kReceiptOverhead + receipt.answer.size();
  }
  return bytes <= terms.max_reply_bytes;
}

// A read takes no log entry, so it may be as large as a request.
size_t Committer::BytesInPieces(const kv::Transaction& commit) const {
  const EngineOptions& options = attempt_.options;
  const size_t bytes = SizeOf(commit);
  const size_t most =
      commit.Writes() ? 4 * options.piece_bytes : kv::kMaxExtendedBytes;
  const bool splits = bytes > most || batch_.has_large_values;
  return splits ? bytes : 0;
}

void Committer::Send(kv::Transaction commit, bool needs_results, Done done) {
  TransactionOptions options{.needs_results = needs_results};
  if (loader_.reservation()) options.extension = loader_.reservation()->End();
  if (!options.extension && !commit.receipts.empty())
    options.extension.emplace();
  SendLast(std::move(commit), std::move(options), std::move(done));
}

void Committer::ConfirmReads(Done done) {
  RunTransaction(attempt_.backend, *batch_.identity(),
                 {.comparisons = std::exchange(loader_.unconfirmed(), {})},
                 {.deadline = attempt_.deadline()}, std::move(done));
}

// Splitting takes long, and so does freeing the keys.
void Committer::SendInPieces(kv::Transaction commit,
                             absl::AnyInvocable<void()> drop_keys, Done done) {
  loader_.Reserve().Take(commit.first_key(), /*may_wait=*/false);
  loader_.reservation()->KeepAlive();
  attempt_.TakeTime();
  auto split = [this, commit = std::move(commit), drop = std::move(drop_keys),
                done = std::move(done)](auto&...) mutable {
    auto all = SplitIntoPieces(std::move(commit), attempt_.options.piece_bytes,
                               batch_.has_large_values);
    drop();
    attempt_.backend->Post(
        [this, all = std::move(all), done = std::move(done)]() mutable {
          SendPiece(std::move(all), 0, std::move(done));
        });
  };
  ScriptPool* const pool = attempt_.shared.readers;
  pool == nullptr ? split() : pool->Post(std::move(split));
}

// Nothing takes effect before the last piece, whatever becomes of the others.
void Committer::SendPiece(std::vector<kv::Transaction> pieces, size_t next,
                          Done done) {
  using enum kv::Extension::Reserve;
  Deadlines::Extend(&batch_, attempt_.TakeTime());
  const bool last = next + 1 == pieces.size();
  TransactionOptions options{
      .deadline = attempt_.deadline(),
      .needs_results = !last,
      .extension = loader_.reservation()->With(last ? kCommitPieces : kPiece),
      .home_key = pieces.back().first_key()};
  options.extension->pieces = next;
  options.extension->only_removes = !pass_.adds;
  kv::Transaction piece = std::move(pieces[next]);
  if (last) return SendLast(std::move(piece), options, std::move(done));
  RunTransaction(attempt_.backend, *batch_.identity(), std::move(piece),
                 options,
                 [this, pieces = std::move(pieces), next,
                  done = std::move(done)](TransactionOutcome outcome) mutable {
                   if (outcome.failure.code == kv::Code::kUnknown) {
                     outcome.failure =
                         kv::Failure(kv::Code::kUnavailable,
                                     "a group did not confirm a piece of a "
                                     "large transaction; nothing took effect");
                   }
                   outcome.failure.ok() && outcome.result.succeeded
                       ? SendPiece(std::move(pieces), next + 1, std::move(done))
                       : done(std::move(outcome));
                 });
}

void Committer::SendLast(kv::Transaction commit, TransactionOptions options,
                         Done done) {
  sent_receipts_ = !commit.receipts.empty();
  if (options.extension) options.extension->only_removes = !pass_.adds;
  options.deadline = attempt_.deadline();
  options.may_meet_roots = true;
  // A pop whose outcome is unknown would lose its element.
  options.needs_outcome =
      (commit.Writes() || !options.home_key.empty()) && !sent_receipts_ &&
      AnyCall(batch_.current(), [](const Call& call) {
        return call.attempt != nullptr && call.attempt->awaited.empty() &&
               call.may_write;
      });
  std::string first_key = loader_.reservation() ? commit.first_key() : "";
  RunTransaction(attempt_.backend, *batch_.identity(), std::move(commit),
                 options,
                 [this, key = std::move(first_key),
                  done = std::move(done)](TransactionOutcome outcome) mutable {
                   if (loader_.reservation() && outcome.failure.ok())
                     loader_.reservation()->OnEnded(key);
                   loader_.Release();
                   done(std::move(outcome));
                 });
}

}  // namespace kv739::redis
