#include "server/redis/commands/script_store.h"

#include <algorithm>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "kv/request/range.h"
#include "kv/request/redis_key_names.h"
#include "server/log/logging.h"
#include "server/redis/commands/sha1.h"

namespace kv739::redis {
namespace {

constexpr absl::string_view kFlushMarker = "flush";
constexpr absl::Duration kFlushCheckInterval = absl::Seconds(1);
// Cached scripts should not wait long for a group that they may not need.
constexpr absl::Duration kFlushCheckTimeout = absl::Milliseconds(300);
constexpr absl::Duration kRegisterInterval = absl::Minutes(1);
constexpr uint32_t kScriptsDeletedAtOnce = 200;
constexpr uint64_t kScriptRecordBytes = 128;  // beside the body

bool IsSha1Hex(absl::string_view text) {
  return text.size() == kSha1HexBytes &&
         absl::c_all_of(text, absl::ascii_isxdigit);
}

void WarnNotStored(absl::string_view why) {
  static server::LogLimit limit(600);
  limit.Log(server::LogLevel::kWarn,
            "a Redis script could not be stored in the cluster, so EVALSHA "
            "finds it only at this server: ",
            why);
}

// It needs the role writer for any prefix.
kv::Request AnyWriteRequest() {
  kv::Request request;
  request.action = kv::Action::kOpenSession;
  return request;
}

bool MayWriteAnyKey(const Identity& identity) {
  const server::Sender& sender = identity.sender;
  return sender.free ||
         (sender.known.ok() &&
          server::CheckRoles(*sender.requester.caller, AnyWriteRequest()).ok());
}

absl::Status NoScript() {
  return absl::NotFoundError("NOSCRIPT No matching script. Please use EVAL.");
}

// The cluster's limits on keys exclude those of scripts.
bool RejectsScriptKeys(const kv::Result& result) {
  return result.code == kv::Code::kInvalidArgument;
}

bool CannotHoldScript(const kv::Result& failure) {
  return RejectsScriptKeys(failure) ||
         absl::StartsWith(DescribeFailure(failure), "OOM");
}

}  // namespace

ScriptStore::ScriptStore(Backend* backend, ScriptPool* pool,
                         const EngineOptions& options)
    : backend_(backend), pool_(pool), options_(options) {}

std::string ScriptStore::Prefix() const {
  return ReservedPrefix(options_.redis_prefix(), 0);
}

kv::Request ScriptStore::ScriptRequest(kv::Action action,
                                       absl::string_view name) const {
  kv::Request request;
  request.action = action;
  request.key = absl::StrCat(Prefix(), name);
  return request;
}

std::optional<ScriptStore::Found> ScriptStore::FindCached(
    absl::string_view argument, bool by_sha) {
  if (by_sha && !IsSha1Hex(argument)) return Found(NoScript());
  if (!IsCacheCurrent()) return std::nullopt;
  const ScriptCache::Entry* const entry =
      cache_.Find(by_sha ? absl::AsciiStrToLower(argument) : Sha1Hex(argument));
  if (entry == nullptr) return std::nullopt;
  if (!by_sha && (entry->script->body != argument ||
                  backend_->MonotonicTime() >= entry->register_at)) {
    return std::nullopt;
  }
  return Found(entry->script);
}

void ScriptStore::Resolve(const std::shared_ptr<const Identity>& identity,
                          absl::string_view argument, bool by_sha,
                          OnFound done) {
  if (std::optional<Found> cached = FindCached(argument, by_sha)) {
    return backend_->Post(
        [found = *std::move(cached), done = std::move(done)]() mutable {
          done(std::move(found));
        });
  }
  if (by_sha) {
    return Begin(Goal::kFetch, absl::AsciiStrToLower(argument),
                 std::move(done));
  }
  const server::Caller& caller = identity->sender.requester.caller;
  Begin(MayWriteAnyKey(*identity) ? Goal::kRegister : Goal::kCompile, argument,
        std::move(done),
        caller == nullptr ? "EVAL" : "EVAL by " + caller->name);
}

void ScriptStore::Load(const Identity& identity, absl::string_view body,
                       OnFound done) {
  const server::Caller& caller = identity.sender.requester.caller;
  const bool limited = caller != nullptr && !caller->May(Role::kWriter, "");
  Begin(MayWriteAnyKey(identity) ? Goal::kLoad : Goal::kCompile, body,
        std::move(done), limited ? "SCRIPT LOAD by " + caller->name : "");
}

void ScriptStore::Begin(Goal goal, absl::string_view argument, OnFound done,
                        std::string account) {
  Lookup lookup = {.goal = goal,
                   .script = std::make_shared<Script>(),
                   .account = std::move(account)};
  // After a flush, no caller shares a lookup from before it.
  lookup.name =
      absl::StrCat(flushes_, " ", static_cast<int>(goal), " ",
                   lookup.account.size(), " ", lookup.account, argument);
  std::vector<OnFound>& callers = lookups_[lookup.name];
  callers.push_back(std::move(done));
  if (callers.size() > 1) return;
  *lookup.script = goal == Goal::kFetch
                       ? Script{std::string(argument), ""}
                       : Script{Sha1Hex(argument), std::string(argument)};
  Backend::Task start = [this, lookup = std::move(lookup)]() mutable {
    lookup.flushes = flushes_;
    lookup.goal == Goal::kFetch ? Fetch(lookup) : Compile(lookup);
  };
  if (IsCacheCurrent()) return backend_->Post(std::move(start));
  after_check_.push_back(std::move(start));
}

void ScriptStore::Fetch(const Lookup& lookup) {
  if (const ScriptCache::Entry* entry = cache_.Find(lookup.script->sha)) {
    return Finish(lookup, entry->script);
  }
  Execute(ScriptRequest(kv::Action::kGet, lookup.script->sha), options_.timeout,
          [this, lookup,
           callers = lookups_[lookup.name].size()](kv::Result result) {
            if (!result.ok() && !RejectsScriptKeys(result)) {
              return Finish(lookup, StatusOfFailure(result));
            }
            if (!result.found || Sha1Hex(result.value) != lookup.script->sha) {
              return OnMissing(lookup, callers);
            }
            lookup.script->body = std::move(result.value);
            Succeed(lookup, backend_->MonotonicTime() + kRegisterInterval);
          });
}

// A caller that came after the request may know that the script was loaded
// meanwhile, so it needs another request.
void ScriptStore::OnMissing(const Lookup& lookup, size_t early_callers) {
  auto callers = lookups_.extract(lookup.name);
  for (size_t i = 0; i < callers.mapped().size(); ++i) {
    OnFound& done = callers.mapped()[i];
    i < early_callers
        ? done(NoScript())
        : Begin(Goal::kFetch, lookup.script->sha, std::move(done));
  }
}

void ScriptStore::Compile(const Lookup& lookup) {
  const ScriptCache::Entry* const entry = cache_.Find(lookup.script->sha);
  if (entry != nullptr && entry->script->body == lookup.script->body) {
    return lookup.goal == Goal::kCompile ? Finish(lookup, entry->script)
                                         : Store(lookup);
  }
  pool_->Post([this, backend = backend_, lookup](ScriptRunner& runner) {
    backend->Post([this, lookup, compiled = runner.Compile(*lookup.script)] {
      if (!compiled.ok()) return Finish(lookup, compiled);
      if (lookup.goal != Goal::kCompile) return Store(lookup);
      Succeed(lookup, -absl::InfiniteDuration());
    });
  });
}

bool ScriptStore::Charge(const Lookup& lookup) {
  if (lookup.account.empty()) return true;
  if (backend_->MonotonicTime() - accounts_since_ >= kEvalTimeToLive) {
    accounts_since_ = backend_->MonotonicTime();
    stored_bytes_.clear();
  }
  uint64_t& stored = stored_bytes_[lookup.account];
  const uint64_t bytes = lookup.script->body.size() + kScriptRecordBytes;
  if (stored + bytes > kBytesOfAccount) return false;
  stored += bytes;
  return true;
}

void ScriptStore::Refund(const Lookup& lookup) {
  uint64_t& stored = stored_bytes_[lookup.account];
  stored -= std::min(stored, lookup.script->body.size() + kScriptRecordBytes);
}

void ScriptStore::Store(const Lookup& lookup) {
  if (!Charge(lookup)) {
    WarnNotStored(absl::StrCat(lookup.account, " may store ",
                               kBytesOfAccount >> 20,
                               " MiB of new scripts a day; pass values in ARGV "
                               "instead of in the script"));
    return Succeed(lookup, backend_->MonotonicTime() + kRegisterInterval);
  }
  kv::Request put = ScriptRequest(kv::Action::kPut, lookup.script->sha);
  put.value = lookup.script->body;
  absl::Duration time_left = options_.timeout;
  if (lookup.goal == Goal::kRegister) {
    put.options.Set(kv::Option::kIfVersion, 0);  // a loaded script stays
    put.options.Set(kv::Option::kTtl,
                    absl::ToInt64Milliseconds(kEvalTimeToLive));
    time_left /= 2;  // the client also waits for the script itself
  }
  Execute(std::move(put), time_left, [this, lookup](const kv::Result& result) {
    if (result.ok() ? result.found : result.code != kv::Code::kUnknown) {
      Refund(lookup);
    }
    if (!result.ok()) {
      if (lookup.goal == Goal::kLoad && !CannotHoldScript(result)) {
        return Finish(lookup, StatusOfFailure(result));
      }
      WarnNotStored(result.message);
    }
    Succeed(lookup, backend_->MonotonicTime() + kRegisterInterval);
  });
}

void ScriptStore::Succeed(const Lookup& lookup, absl::Duration register_at) {
  const std::shared_ptr<const Script> script = lookup.script;
  if (lookup.flushes == flushes_) cache_.Add({script, register_at});
  Finish(lookup, script);
}

void ScriptStore::Finish(const Lookup& lookup, const Found& found) {
  auto callers = lookups_.extract(lookup.name);
  for (OnFound& done : callers.mapped()) done(found);
}

bool ScriptStore::IsCacheCurrent() {
  const absl::Duration age = backend_->MonotonicTime() - checked_at_;
  if (age >= kFlushCheckInterval && !checking_) {
    checking_ = true;
    Execute(ScriptRequest(kv::Action::kGet, kFlushMarker),
            std::min(options_.timeout, kFlushCheckTimeout),
            [this](const kv::Result& marker) { OnFlushChecked(marker); });
  }
  return age < kFlushDelay;
}

// After a failure the cache stays in use: its scripts are still correct.
void ScriptStore::OnFlushChecked(const kv::Result& marker) {
  checking_ = false;
  checked_at_ = backend_->MonotonicTime();
  if (marker.ok() && marker.found && marker.version > flush_version_) {
    flush_version_ = marker.version;
    ClearCache();
  }
  for (Backend::Task& task : std::exchange(after_check_, {})) task();
}

void ScriptStore::ClearCache() {
  cache_.Clear();
  stored_bytes_.clear();
  ++flushes_;
}

void ScriptStore::Flush(const Identity& identity, OnFlushed done) {
  // It affects all users, so a role with a prefix is not enough.
  std::string error = CheckPermission(*backend_, identity, "", /*writes=*/true);
  if (error.empty()) return DeleteScripts(0, "", std::move(done));
  backend_->Post([error = std::move(error), done = std::move(done)]() mutable {
    done(absl::PermissionDeniedError(error));
  });
}

void ScriptStore::DeleteScripts(uint32_t slot, const std::string& from,
                                OnFlushed done) {
  kv::Request scan = kv::ScanPageRequest({.slot = slot,
                                          .from = from,
                                          .prefix = Prefix(),
                                          .max_keys = kScriptsDeletedAtOnce,
                                          .keys_only = true});
  Execute(std::move(scan), options_.timeout,
          [this, done = std::move(done)](const kv::Result& result) mutable {
            if (result.ok()) return DeletePage(*result.page, std::move(done));
            if (!RejectsScriptKeys(result)) {
              return done(StatusOfFailure(result));
            }
            AnnounceFlush(std::move(done));
          });
}

void ScriptStore::DeletePage(const kv::ScanPage& page, OnFlushed done) {
  struct Deletion {
    size_t pending = 1;
    absl::Status status;
    OnFlushed done;
  };
  const auto deletion = std::make_shared<Deletion>();
  deletion->done = std::move(done);
  const auto on_result = [this, deletion, more = page.more,
                          slot = page.next_slot,
                          from = page.next_from](const kv::Result& result) {
    if (!result.ok()) deletion->status.Update(StatusOfFailure(result));
    if (--deletion->pending > 0) return;
    if (!deletion->status.ok()) return deletion->done(deletion->status);
    if (!more) return AnnounceFlush(std::move(deletion->done));
    DeleteScripts(slot, from, std::move(deletion->done));
  };
  for (const kv::ScanPage::Entry& entry : page.entries) {
    const absl::string_view name =
        absl::ClippedSubstr(entry.key, Prefix().size());
    // The marker, or a binary key of another program.
    if (!IsSha1Hex(name)) continue;
    ++deletion->pending;
    Execute(ScriptRequest(kv::Action::kDelete, name), options_.timeout,
            on_result);
  }
  on_result(kv::Result());
}

// Last, so that a server that has cleared its cache cannot fetch an old script.
void ScriptStore::AnnounceFlush(OnFlushed done) {
  Execute(ScriptRequest(kv::Action::kPut, kFlushMarker), options_.timeout,
          [this, done = std::move(done)](const kv::Result& result) mutable {
            ClearCache();
            if (result.ok()) {
              flush_version_ = std::max(flush_version_, result.version);
            }
            done(result.ok() || RejectsScriptKeys(result)
                     ? absl::OkStatus()
                     : StatusOfFailure(result));
          });
}

void ScriptStore::Execute(kv::Request request, absl::Duration time_left,
                          Backend::Done done) {
  const server::Dispatcher& dispatcher = backend_->dispatcher();
  server::Sender sender;
  sender.front_end = server::FrontEnd::kRedis;
  sender.requester.from = "script store";
  // Without TLS there are no callers, and everything is permitted.
  if (dispatcher.access().tls() != nullptr) {
    sender.requester.caller = std::make_shared<const Principal>(Principal{
        .name = "redis-scripts", .grants = {{Role::kWriter, Prefix()}}});
  }
  dispatcher.Authenticate(&sender);
  backend_->Execute(sender, std::move(request), time_left, std::move(done));
}

}  // namespace kv739::redis
