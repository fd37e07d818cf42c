// import: reads a file or a Redis once to check it and again to write it. A
// pipe can be read only once, so it is checked while it is written.
#include <fcntl.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/api/requests.h"
#include "client/command/base/progress.h"
#include "client/command/transfer/bulk_writer.h"
#include "client/command/transfer/database_keys.h"
#include "client/command/transfer/encoder.h"
#include "client/command/transfer/record_reader.h"
#include "client/command/transfer/redis/redis_source.h"
#include "client/command/transfer/transfer.h"
#include "kv/base/descriptor.h"
#include "kv/base/types.h"
#include "kv/collection/consumer_groups.h"
#include "kv/collection/members.h"
#include "kv/request/backup.h"
#include "kv/request/options.h"
#include "kv/request/range.h"
#include "kv/request/redis_key_names.h"
#include "kv/text/text.h"

namespace kv739::command {
namespace {

// Up to this many different keys, an import notices all that repeat.
constexpr size_t kMaxRememberedKeys = 900'000;

// What one pass over the input has found.
struct InputCounts {
  uint64_t valid = 0;
  uint64_t filtered = 0;  // without the prefix
  uint64_t bad = 0;
  uint64_t vanished = 0;

  bool operator==(const InputCounts&) const = default;
};

transfer::ReadOptions ReadOptionsOf(const ImportArguments& arguments) {
  transfer::ReadOptions options;
  options.csv.header = !arguments.no_header;
  options.csv.quoted = arguments.format == "csv";
  if (!arguments.delimiter.empty()) {
    options.csv.delimiter =
        arguments.delimiter == "tab" ? '\t' : arguments.delimiter.front();
  }
  options.etcd = {static_cast<uint64_t>(arguments.lease_ttl_ms),
                  arguments.allow_empty};
  if (arguments.format == "etcd") {
    options.format = transfer::Format::kEtcd;
  } else if (arguments.format == "consul") {
    options.format = transfer::Format::kConsul;
  } else if (arguments.format == "jsonl") {
    options.format = transfer::Format::kJsonLines;
  } else if (arguments.format == "csv" || arguments.no_header ||
             options.csv.delimiter) {
    options.format = transfer::Format::kCsv;
  }
  return options;
}

absl::Status FileError(absl::string_view what, const std::string& path) {
  const char* why = std::strerror(errno);
  return absl::InvalidArgumentError(
      absl::StrCat("cannot ", what, " ", Escape(path), ": ", why));
}

// What a namespace does to the times to live of its keys.
struct NamespaceTtls {
  std::string name;
  uint64_t default_ms = 0;
  uint64_t max_ms = 0;
  bool noted = false;
};

std::string TimeText(uint64_t ms) {
  return absl::FormatDuration(absl::Milliseconds(ms));
}

absl::StatusOr<transfer::redis::Endpoint> RedisOf(
    const Context& context, const ImportArguments& arguments) {
  auto redis = transfer::redis::ParseUrl(arguments.file);
  if (!redis.ok()) return redis;
  if (ReadOptionsOf(arguments).format) {
    return absl::InvalidArgumentError(
        "--format, --delimiter and --no-header apply only to files");
  }
  if (!redis->tls && arguments.redis_tls != TlsFiles()) {
    return absl::InvalidArgumentError(
        "--redis-ca and --redis-cert need a URL that starts with rediss://");
  }
  if (!arguments.redis_password_file.empty()) {
    auto password =
        transfer::redis::ReadPassword(arguments.redis_password_file);
    if (!password.ok()) return password.status();
    redis->password = *std::move(password);
  }
  for (const char* name : {"REDISCLI_AUTH", "VALKEYCLI_AUTH"}) {
    if (!redis->password.empty()) break;
    redis->password = kv::ReadVariable(context.io.env, name);
  }
  redis->tls_files = arguments.redis_tls;
  redis->timeout = context.Timeout(kTransferTimeout);
  redis->connect_timeout =
      context.options.connect_timeout_ms > 0
          ? absl::Milliseconds(context.options.connect_timeout_ms)
          : context.Timeout(absl::Seconds(10));
  return redis;
}

ExitCode ExitOfInput(const absl::Status& status) {
  if (absl::IsInvalidArgument(status)) return kUsage;
  return absl::IsUnavailable(status) ? kUnreachable : kNo;
}

class Importer {
 public:
  Importer(Context* context, const ImportArguments& arguments)
      : context_(*context),
        arguments_(arguments),
        progress_(*context, /*wanted=*/true) {}

  int Run();

 private:
  absl::Status Open();
  absl::Status OpenRedis();
  absl::Status OpenFile();
  absl::Status OpenCluster();
  absl::Status Execute(kv::Request request, kv::Result* result);
  // Before the first key whose stored name depends on the cluster.
  absl::Status LearnPrefix();
  // Lets Redis clients find the keys of an older cluster's databases.
  absl::Status AdoptShortPrefix();
  absl::Status CheckAndWrite();
  // Reads the input up to its end or to the first failure. Without a writer
  // it only checks.
  absl::Status Pass(transfer::BulkWriter* writer);
  std::unique_ptr<transfer::Source> NewSource(bool with_values);
  void ShowNotes(const transfer::Source& source);
  void ShowNote(const std::string& note);
  // Counts the record, and returns whether it is to be written.
  absl::StatusOr<bool> Classify(transfer::Record* record,
                                absl::string_view text);
  // Makes `ttl_ms` the time that is left, and returns false if none is.
  bool SetTimeLeft(transfer::Record* record) const;
  void CountRepetition(const std::string& key);
  // Why the target cannot take a record that is otherwise valid, or "".
  std::string TargetProblem(const transfer::Record& record);
  // A collection of a Redis is skipped whole if any part is bad. Gives its
  // first record the problem, and returns true for the later ones.
  bool ContinuesBadCollection(transfer::Record* record);
  // The records of a collection must follow each other, and be complete.
  std::string SequenceProblem(const transfer::Record& record);
  absl::Status SkipBad(const transfer::Record& record, absl::string_view text);
  // Of the collection that `expected_` awaits.
  absl::Status SkipMissingRest();
  // A Redis may change between the passes, so the last one counts. Of a file,
  // the first one does.
  bool PassCounts() const { return redis_ ? checked_ || !writer_ : !checked_; }
  // A dry run does not look at the connection string.
  bool in_namespace() const {
    return !context_.key_namespace().empty() ||
           !context_.options.key_namespace.empty();
  }
  const InputCounts& counts() const {
    return checked_ && !redis_ ? *checked_ : read_;
  }
  absl::Status InputError(absl::string_view problem) const {
    return absl::InvalidArgumentError(absl::StrCat(name_, ": ", problem));
  }
  void ShowProgress(const transfer::BulkWriter* writer);
  void PrintJson(bool complete) const;
  void Summarize(bool complete) const;

  Context& context_;
  const ImportArguments& arguments_;
  std::string name_;  // of the input, for messages
  ProgressLine progress_;
  std::optional<transfer::redis::Endpoint> redis_;  // otherwise a file
  kv739::redis::Database database_;                 // that gets the keys
  bool knows_prefix_ = false;
  transfer::DatabaseKeys database_keys_;
  bool checks_first_ = false;  // in a pass of its own
  bool is_etcd_ = false;
  bool has_lines_ = false;
  size_t notes_shown_ = 0;
  std::string prefix_;  // that the database or the namespace adds to each key
  std::map<std::string, NamespaceTtls> ttls_;  // by the prefix in our keys
  std::ifstream file_;
  std::istream* in_ = nullptr;
  std::ofstream bad_lines_;
  std::optional<transfer::BulkWriter> writer_;  // none in a dry run
  std::optional<InputCounts> checked_;          // of the first of two passes
  std::optional<uint64_t> checked_bytes_;
  InputCounts read_;
  // The key, type and offset with which a collection continues.
  std::optional<std::tuple<std::string, kv::ValueType, uint64_t>> expected_;
  kv::StreamId last_id_;                // of the stream that continues
  std::map<std::string, bool> groups_;  // likewise: whether each is defined
  // The problems of those with several records, by key.
  std::map<std::string, std::string> bad_collections_;
  transfer::WriteCounts written_;
  // Of the last pass.
  uint64_t expired_ = 0;
  bool is_expired_ = false;  // the current key
  uint64_t repeated_ = 0;
  absl::flat_hash_set<size_t> key_hashes_;
};

int Importer::Run() {
  if (const absl::Status status = Open(); !status.ok()) {
    return context_.FailUsage(status);
  }
  const absl::Status input = CheckAndWrite();
  transfer::WriteFailure failure;
  if (writer_) {
    failure = writer_->Finish();
    written_ = writer_->counts();
  }
  progress_.Clear();
  context_.changed = written_.written > 0;
  int exit = kOk;
  if (!input.ok()) {
    exit = context_.Fail(ExitOfInput(input), std::string(input.message()));
  }
  if (failure.code != KV739_OK) {
    exit = context_.Fail(written_.unknown > 0 ? kUnknown : ExitOf(failure.code),
                         absl::StrCat(name_, ": ", failure.place,
                                      ": the write failed: ", failure.message));
  }
  Summarize(exit == kOk);
  return exit;
}

absl::Status Importer::OpenRedis() {
  auto redis = RedisOf(context_, arguments_);
  if (!redis.ok()) return redis.status();
  name_ = redis->Name();
  const uint32_t into =
      arguments_.redis_into < 0 ? redis->database : arguments_.redis_into;
  if (into >= kv739::redis::kDatabases) {
    return InputError(absl::StrCat("kv739 has no database ", into,
                                   "; choose 0 to 15 with --redis-into"));
  }
  database_.number = static_cast<uint8_t>(into);
  redis_ = *std::move(redis);
  return absl::OkStatus();
}

absl::Status Importer::OpenFile() {
  if (!arguments_.redis_password_file.empty() || arguments_.redis_into > 0 ||
      arguments_.redis_tls != TlsFiles()) {
    return absl::InvalidArgumentError(
        "the --redis options need a URL, such as redis://HOST:PORT");
  }
  const bool is_stdin = arguments_.file == "-";
  if (is_stdin && context_.in_shell) {
    return absl::InvalidArgumentError(
        "the shell reads its commands from standard input; name a file");
  }
  name_ = is_stdin ? "standard input" : Escape(arguments_.file);
  in_ = is_stdin ? &context_.io.in : &file_;
  if (is_stdin) return absl::OkStatus();
  file_.open(arguments_.file, std::ios::binary);
  return file_.is_open() ? absl::OkStatus()
                         : FileError("open", arguments_.file);
}

absl::Status Importer::OpenCluster() {
  const absl::StatusOr<kv739_client*> client = context_.Data();
  if (!client.ok()) return client.status();
  const absl::StatusOr<ClusterClient*> servers = context_.Cluster();
  if (!servers.ok()) return servers.status();
  writer_.emplace(*client,
                  transfer::WriteOptions{
                      .if_absent = arguments_.if_absent,
                      .rate = static_cast<uint64_t>(arguments_.rate),
                      .timeout_ms = static_cast<int>(absl::ToInt64Milliseconds(
                          context_.Timeout(kTransferTimeout)))});
  const ClusterAnswers cluster = (*servers)->Ask(kPerServer, {});
  if (!cluster.map) return absl::OkStatus();  // the writes report why
  for (const v1::Namespace& space : cluster.map->namespaces()) {
    const uint64_t default_ms =
        space.ttl_ms() > 0 ? space.ttl_ms() : space.max_ttl_ms();
    const bool reached = in_namespace()
                             ? space.name() == context_.key_namespace()
                             : !space.prefix().empty();
    if (reached && in_namespace()) prefix_ = space.prefix();
    if (default_ms == 0 || !reached) continue;
    ttls_[in_namespace() ? "" : space.prefix()] = {space.name(), default_ms,
                                                   space.max_ttl_ms()};
  }
  return absl::OkStatus();
}

absl::Status Importer::Execute(kv::Request request, kv::Result* result) {
  const int code = client::Execute(*context_.Data(), std::move(request),
                                   static_cast<int>(absl::ToInt64Milliseconds(
                                       context_.Timeout(kTransferTimeout))),
                                   result);
  if (code == KV739_OK) return absl::OkStatus();
  return {kv739_is_retryable(code) != 0 ? absl::StatusCode::kUnavailable
                                        : absl::StatusCode::kFailedPrecondition,
          kv739_last_error()};
}

absl::Status Importer::LearnPrefix() {
  if (std::exchange(knows_prefix_, true) || in_namespace())
    return absl::OkStatus();
  if (writer_) {
    // Any read waits until a new cluster has opened, and chosen its prefix.
    kv::Result read;
    const absl::Status status = Execute({{kv::Action::kGet, "k"}}, &read);
    if (absl::IsUnavailable(status)) return status;
    const ClusterAnswers cluster = (*context_.Cluster())->Ask(kPerServer, {});
    if (!cluster.map || cluster.map->feature_level() < kv::kOldestLevel)
      return absl::UnavailableError("no server has sent the cluster map");
    if (!cluster.map->long_redis_prefix())
      database_.prefix = kv::RedisPrefix::kShort;
  }
  prefix_ = kv739::redis::PrefixOf(database_);
  return absl::OkStatus();
}

absl::Status Importer::AdoptShortPrefix() {
  constexpr auto kLong = kv::RedisPrefix::kLong;
  const bool has_databases = database_keys_.has_short_databases();
  if (database_.prefix != kLong ||
      !(has_databases || database_keys_.has_short_scripts())) {
    return absl::OkStatus();
  }
  // The range has the keys of both prefixes. Those of the short one may be the
  // input's own if this is its end.
  const kv::RedisPrefix last = checks_first_ || database_keys_.is_older_export()
                                   ? kv::RedisPrefix::kShort
                                   : kLong;
  kv::Result result;
  absl::Status status = Execute(
      kv::RangeRequest(
          {.from = kv739::redis::ReservedPrefix(kLong, 1),
           .max_keys = 1,
           .keys_only = true,
           .to = kv739::redis::ReservedPrefix(last, kv739::redis::kDatabases)}),
      &result);
  if (status.ok() && !result.page->entries.empty()) {
    status = absl::FailedPreconditionError(
        "its own keys would move to other databases; import the file into a "
        "new "
        "cluster, and copy each database from there with `kv739 import "
        "redis://HOST:PORT/DATABASE`");
  }
  if (status.ok()) {
    status =
        Execute(kv::BackupRequestFor(raft::GroupId(0), kv::AdoptRedisPrefix()),
                &result);
  }
  if (status.ok()) {
    database_.prefix = kv::RedisPrefix::kShort;
    ShowNote(
        "it has keys of Redis from an older cluster, so this cluster now "
        "stores its databases under that cluster's short prefix");
  }
  if (status.ok() || !has_databases) return absl::OkStatus();
  return {
      status.code(),
      absl::StrCat(name_,
                   ": it has keys of an older cluster's Redis databases, "
                   "whose prefix this cluster cannot adopt: ",
                   status.message(),
                   ". If they are ordinary binary keys, add --redis-into 0")};
}

absl::Status Importer::Open() {
  absl::Status status =
      transfer::redis::IsUrl(arguments_.file) ? OpenRedis() : OpenFile();
  if (!status.ok()) return status;
  if (!arguments_.dry_run) status = OpenCluster();
  if (!status.ok()) return status;
  if (database_.number != 0 && in_namespace()) {
    return InputError(
        "a namespace has no Redis databases; add --redis-into 0 to import the "
        "keys under their own names");
  }
  if (arguments_.skip_bad.empty()) return absl::OkStatus();
  // `--skip-bad keys.jsonl` must not destroy data, be it the input or not.
  std::error_code error;
  if (std::filesystem::file_size(arguments_.skip_bad, error) > 0 && !error) {
    return absl::InvalidArgumentError(
        absl::StrCat("--skip-bad would overwrite ", Escape(arguments_.skip_bad),
                     "; remove it, or name another file"));
  }
  // A stream cannot choose the mode, and the file will hold values.
  const kv::Descriptor file(
      open(arguments_.skip_bad.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  bad_lines_.open(arguments_.skip_bad, std::ios::binary);
  return bad_lines_.is_open() ? absl::OkStatus()
                              : FileError("create", arguments_.skip_bad);
}

absl::Status Importer::CheckAndWrite() {
  if (!writer_) return Pass(nullptr);
  const std::streampos start = redis_ ? std::streampos(0) : in_->tellg();
  if (start == std::streampos(-1)) {
    const absl::Status status = Pass(&*writer_);
    return status.ok() ? AdoptShortPrefix() : status;
  }
  checks_first_ = true;
  absl::Status status = Pass(nullptr);
  if (status.ok()) status = AdoptShortPrefix();
  if (!status.ok()) return status;
  checked_ = std::exchange(read_, {});
  expired_ = 0;
  if (!redis_) {
    in_->clear();
    checked_bytes_ = static_cast<uint64_t>(in_->tellg() - start);
    if (!in_->seekg(start)) return InputError("cannot read it a second time");
  }
  return Pass(&*writer_);
}

std::unique_ptr<transfer::Source> Importer::NewSource(bool with_values) {
  if (redis_) {
    return transfer::redis::NewSource(*redis_,
                                      {arguments_.prefix, with_values});
  }
  transfer::ReadOptions options = ReadOptionsOf(arguments_);
  options.bytes = checked_bytes_;
  auto reader = std::make_unique<transfer::RecordReader>(in_, options);
  is_etcd_ = reader->is_etcd();
  has_lines_ = reader->has_lines();
  return reader;
}

absl::Status Importer::Pass(transfer::BulkWriter* writer) {
  const std::unique_ptr<transfer::Source> source = NewSource(writer != nullptr);
  ShowNotes(*source);
  if (source->status().ok() && !is_etcd_ &&
      (arguments_.lease_ttl_ms > 0 || arguments_.allow_empty)) {
    return InputError(
        "--lease-ttl and --allow-empty apply only to the output of etcdctl");
  }
  for (transfer::Record record; source->Next(&record);) {
    const absl::StatusOr<bool> valid = Classify(&record, source->text());
    if (!valid.ok()) return valid.status();
    if (*valid && writer != nullptr) {
      record.key.insert(0, kv739::redis::PrefixOf(database_));
      // The writer reports its own failure.
      if (!writer->Add(std::exchange(record, {}))) return absl::OkStatus();
    }
    if (progress_.Due()) ShowProgress(writer);
  }
  ShowNotes(*source);
  if (const absl::Status status = source->status(); !status.ok()) {
    return {redis_ ? status.code() : absl::StatusCode::kInvalidArgument,
            absl::StrCat(name_, ": ", status.message())};
  }
  if (absl::Status status = SkipMissingRest(); !status.ok()) return status;
  if (checked_ && !redis_ && *checked_ != read_) {
    return InputError("the file has changed during the import");
  }
  if (read_.valid < arguments_.min_keys) {
    return InputError(absl::StrCat(
        "found ", Count(read_.valid, "key"), " to import, but --min-keys is ",
        arguments_.min_keys,
        arguments_.min_keys == 1 ? "; pass --min-keys 0 to accept that" : ""));
  }
  if (!bad_lines_.is_open() || !PassCounts()) return absl::OkStatus();
  bad_lines_.close();
  return bad_lines_ ? absl::OkStatus()
                    : FileError("write", arguments_.skip_bad);
}

void Importer::ShowNotes(const transfer::Source& source) {
  for (; notes_shown_ < source.notes().size(); ++notes_shown_) {
    ShowNote(source.notes()[notes_shown_]);
  }
}

void Importer::ShowNote(const std::string& note) {
  progress_.Clear();
  context_.io.err << "kv739: " << name_ << ": " << note << std::endl;
}

absl::StatusOr<bool> Importer::Classify(transfer::Record* record,
                                        absl::string_view text) {
  // The key of a bad line is not known.
  if (!(record->bad() && record->line > 0) &&
      !absl::StartsWith(record->key, arguments_.prefix)) {
    ++read_.filtered;
    return false;
  }
  if (record->vanished) {
    ++read_.vanished;
    return false;
  }
  if (database_.number != 0 || record->key.starts_with('\xff')) {
    if (absl::Status s = LearnPrefix(); !s.ok()) return s;
    // The keys of a file have their stored names.
    if (!redis_ && !in_namespace() && arguments_.redis_into < 0) {
      if (!checked_) database_keys_.Add(*record);
      if (writer_ && !checks_first_ && database_keys_.is_older_export()) {
        if (absl::Status s = AdoptShortPrefix(); !s.ok()) return s;
      }
      if (database_.prefix == kv::RedisPrefix::kShort)
        transfer::ShortenDatabasePrefix(&record->key);
    }
  }
  if (record->offset == 0) is_expired_ = !SetTimeLeft(record);
  if (!record->bad()) record->problem = TargetProblem(*record);
  if (redis_ && ContinuesBadCollection(record)) return false;
  if (!record->bad() && record->offset == 0) {
    if (absl::Status s = SkipMissingRest(); !s.ok()) return s;
  }
  if (!record->bad()) record->problem = SequenceProblem(*record);
  if (record->bad()) {
    if (absl::Status s = SkipBad(*record, text); !s.ok()) return s;
    return false;
  }
  if (record->offset == 0) {
    ++read_.valid;
    expired_ += is_expired_ ? 1 : 0;
    if (!is_expired_) CountRepetition(record->key);
  }
  record->long_key = prefix_.size() + record->key.size() > kv::kMaxKeyBytes;
  return !is_expired_;
}

bool Importer::SetTimeLeft(transfer::Record* record) const {
  const uint64_t date = record->expires_unix_ms;
  if (date == 0 || record->bad()) return true;
  if (arguments_.ttl_as_then) {
    record->expires_unix_ms = 0;
    if (record->ttl_ms == 0) record->problem = "--ttl as-then needs 'ttl_ms'";
    return true;
  }
  const uint64_t now = absl::ToUnixMillis(absl::Now());
  record->ttl_ms = std::max(date, now + 1) - now;
  if (record->ttl_ms > kv::kMaxTtl) {
    record->problem = "'expires_unix_ms' is more than 10 years from now";
  }
  return date > now;
}

void Importer::CountRepetition(const std::string& key) {
  // Only the last pass counts, and a Redis has each key once.
  if (redis_ || (!checked_ && checks_first_) ||
      key_hashes_.size() > kMaxRememberedKeys) {
    return;
  }
  if (!key_hashes_.insert(absl::HashOf(key)).second) ++repeated_;
}

absl::Status Importer::SkipMissingRest() {
  const auto open = std::exchange(expected_, std::nullopt);
  if (!open) return absl::OkStatus();
  const std::string problem =
      absl::StrCat("the collection ", transfer::Excerpt(std::get<0>(*open)),
                   " ends early; the rest is missing or bad");
  if (arguments_.skip_bad.empty()) {
    return InputError(problem + ". --skip-bad imports the part that is there");
  }
  if (PassCounts()) ShowNote(problem);
  return absl::OkStatus();
}

std::string Importer::TargetProblem(const transfer::Record& record) {
  const size_t limit = record.long_key || kv::IsCollection(record.type)
                           ? kv739::redis::MaxStoredBytes(prefix_ + record.key)
                           : kv::kMaxKeyBytes;
  // The source has checked the key without a prefix.
  if (prefix_.size() + record.key.size() > limit) {
    return absl::StrCat(
        "the key has ", record.key.size(), " bytes; the limit in ",
        in_namespace() ? "namespace " + Escape(context_.key_namespace())
                       : absl::StrCat("database ", database_.number),
        " is ", limit - prefix_.size());
  }
  if ((redis_ || (record.plain_key && arguments_.redis_into < 0)) &&
      !in_namespace() && database_.Reserves(record.key)) {
    return "in database 0, its prefix is reserved for the other databases";
  }
  if (ttls_.empty()) return "";
  const std::string key = kv739::redis::StoredKey(database_, record.key);
  const auto after = ttls_.upper_bound(key);  // prefixes do not overlap
  if (after == ttls_.begin()) return "";
  auto& [prefix, ttls] = *std::prev(after);
  if (!absl::StartsWith(key, prefix)) return "";
  if (record.ttl_ms == 0 && !std::exchange(ttls.noted, true)) {
    ShowNote(absl::StrCat("in namespace ", Escape(ttls.name),
                          ", keys without a time to live, such as ",
                          transfer::Excerpt(record.key), ", expire after ",
                          TimeText(ttls.default_ms)));
  }
  if (ttls.max_ms == 0 || record.ttl_ms <= ttls.max_ms) return "";
  return absl::StrCat("the time to live is ", TimeText(record.ttl_ms),
                      "; the limit in namespace ", Escape(ttls.name), " is ",
                      TimeText(ttls.max_ms));
}

bool Importer::ContinuesBadCollection(transfer::Record* record) {
  if (const auto known = bad_collections_.find(record->key);
      known != bad_collections_.end()) {
    record->problem = known->second;
    return record->offset > 0;
  }
  if (!record->bad() || (record->offset == 0 && !record->more)) return false;
  bad_collections_[record->key] = record->problem;
  if (record->offset > 0 && !checked_) {  // nothing of it has been written
    expected_.reset();
    --read_.valid;
  }
  return false;
}

std::string Importer::SequenceProblem(const transfer::Record& record) {
  const auto expected = std::exchange(expected_, std::nullopt);
  if (record.offset > 0 &&
      expected != std::tuple(record.key, record.type, record.offset)) {
    if (expected && PassCounts()) {
      ShowNote(absl::StrCat("the collection ",
                            transfer::Excerpt(std::get<0>(*expected)),
                            " is incomplete"));
    }
    return "the preceding elements of this collection are missing";
  }
  if (record.type == kv::ValueType::kStream) {
    if (record.offset == 0) last_id_ = {};
    if (record.offset == 0) groups_.clear();
    for (const kv::Element& element : record.elements) {
      if (kv::IsStateElement(element)) {
        if (element[0] != "counts")
          groups_[element[1]] |= element[0] == "group";
        continue;
      }
      const auto id = kv::StreamId::Parse(element[0]).value_or(kv::StreamId());
      if (id <= std::exchange(last_id_, id)) {
        if (record.offset > 0) expected_ = expected;  // it stays incomplete
        return "the ids of a stream must increase, and be above 0-0";
      }
    }
    for (const auto& [name, is_defined] : groups_) {
      if (is_defined || record.more) continue;
      if (record.offset > 0) expected_ = expected;
      return "the stream has no \"group\" element for its group " +
             transfer::Excerpt(name);
    }
  } else if (kv::IsCollection(record.type) && record.offset == 0 &&
             record.elements.empty()) {
    return absl::StrCat("a ", kv::NameOf(record.type), " cannot be empty");
  }
  if (record.more) {
    expected_.emplace(record.key, record.type,
                      record.offset + record.elements.size());
  }
  return "";
}

absl::Status Importer::SkipBad(const transfer::Record& record,
                               absl::string_view text) {
  ++read_.bad;
  const bool is_line = record.line > 0;
  if (arguments_.skip_bad.empty()) {
    return InputError(absl::StrCat(
        record.Place(), ": ", record.problem,
        is_line ? "" : "; use --skip-bad FILE to import the other keys"));
  }
  if (!PassCounts()) return absl::OkStatus();
  std::string line =
      is_line ? absl::StrCat(R"({"line":)", record.line) : R"({"key":)";
  if (!is_line) transfer::AppendJsonBytes(record.key, &line);
  line += R"(,"reason":)";
  transfer::AppendJsonBytes(record.problem, &line);
  if (is_line) {
    line += R"(,"text":)";
    transfer::AppendJsonBytes(text, &line);
  }
  bad_lines_ << line << "}\n" << std::flush;
  return bad_lines_ ? absl::OkStatus()
                    : FileError("write", arguments_.skip_bad);
}

void Importer::ShowProgress(const transfer::BulkWriter* writer) {
  if (writer == nullptr) {
    progress_.Show("checking: " + Count(read_.valid, "key"));
    return;
  }
  const transfer::WriteCounts done = writer->counts();
  progress_.Show(absl::StrCat(
      "importing: ", done.written + done.existing,
      checked_ ? absl::StrCat(" of ", checked_->valid) : "", " keys"));
}

void Importer::PrintJson(bool complete) const {
  nlohmann::ordered_json json = {
      {"complete", complete},          {"dry_run", arguments_.dry_run},
      {"valid", counts().valid},       {"filtered", counts().filtered},
      {"bad", counts().bad},           {"written", written_.written},
      {"existing", written_.existing}, {"failed", written_.failed},
      {"unknown", written_.unknown},   {"expired", expired_},
      {"repeated", repeated_}};
  if (redis_) json["vanished"] = read_.vanished;
  context_.Print(json);
}

void Importer::Summarize(bool complete) const {
  if (context_.options.json) return PrintJson(complete);
  // With --if-absent, the cluster has rejected the lines that repeat a key.
  const uint64_t replaced = arguments_.if_absent && writer_ ? 0 : repeated_;
  const char* noun = key_hashes_.size() > kMaxRememberedKeys ? "record" : "key";
  std::string text;
  if (!complete) {
    text =
        absl::StrCat("stopped: ", Count(written_.written, "key"), " written");
  } else if (arguments_.dry_run) {
    text = absl::StrCat(
        "dry run: ", Count(read_.valid - expired_ - replaced, noun),
        " to import");
  } else {
    text = "imported " + Count(written_.written - replaced, noun);
  }
  if (complete && replaced > 0) {
    absl::StrAppend(&text, ", ", Count(replaced, "more line"),
                    " with the same keys");
  }
  const auto add = [&text](uint64_t count, absl::string_view what) {
    if (count > 0) absl::StrAppend(&text, ", ", count, " ", what);
  };
  add(written_.existing, "already existed");
  add(written_.failed, "failed");
  add(written_.unknown, "with an unknown outcome");
  if (complete) add(read_.filtered, "without the prefix");
  if (complete) add(expired_ + read_.vanished, "expired or deleted");
  if (const uint64_t bad = counts().bad;
      bad > 0 && !arguments_.skip_bad.empty() && (checked_ || PassCounts())) {
    absl::StrAppend(&text, ", ",
                    Count(bad, has_lines_ ? "bad line" : "bad key"),
                    " skipped (see ", Escape(arguments_.skip_bad), ")");
  }
  context_.io.err << text << std::endl;
}

}  // namespace

int Import(Context& context, const ImportArguments& arguments) {
  return Importer(&context, arguments).Run();
}

}  // namespace kv739::command
