// txn: reads a transaction as JSON, commits it, and prints the result as JSON.
#include <cerrno>
#include <cstring>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/command/base/handles.h"
#include "client/command/base/json_line.h"
#include "client/command/commands.h"
#include "client/command/transfer/line_reader.h"
#include "client/command/transfer/record.h"
#include "kv/text/json_syntax.h"
#include "kv/text/transaction_json.h"

namespace kv739::command {
namespace {

// As UTF-8 without a byte order mark.
absl::StatusOr<std::string> ReadTransactionText(std::istream& in) {
  std::string bytes(kMaxTransactionJsonBytes + 1, '\0');
  in.read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  if (in.bad()) return absl::InvalidArgumentError(std::strerror(errno));
  bytes.resize(in.gcount());
  if (bytes.size() > kMaxTransactionJsonBytes) {
    return absl::InvalidArgumentError(absl::StrCat(
        "the input is larger than ", Bytes(kMaxTransactionJsonBytes),
        "; split the transaction, or use `kv739 import`"));
  }
  std::istringstream saved(bytes);
  transfer::LineReader lines(&saved);
  std::string text;
  while (lines.Next()) absl::StrAppend(&text, lines.text(), lines.end());
  if (!lines.status().ok()) return lines.status();
  if (absl::StripAsciiWhitespace(text).empty()) {
    return absl::InvalidArgumentError(
        "the input is empty; `kv739 help txn` shows the format");
  }
  return text;
}

// Names the line of a syntax error.
absl::Status CheckJsonSyntax(const std::string& text) {
  const std::optional<JsonError> error = FindJsonError(text);
  if (!error.has_value()) return absl::OkStatus();
  if (error->offset == text.size()) {
    return absl::InvalidArgumentError(
        "the JSON is incomplete; is the file truncated?");
  }
  return absl::InvalidArgumentError(
      absl::StrCat("line ", error->line, ": invalid JSON at ",
                   transfer::Excerpt(text.substr(error->offset))));
}

absl::StatusOr<kv::Transaction> LoadTransaction(const Context& context,
                                                const std::string& path) {
  std::ifstream file;
  if (path != "-") {
    file.open(path, std::ios::binary);
    if (!file.is_open()) return absl::NotFoundError(std::strerror(errno));
  } else if (context.in_shell) {
    return absl::InvalidArgumentError(
        "the shell reads its commands from there; name a file");
  } else if (context.io.in_terminal) {
    context.io.err << "Type the transaction as JSON, then Ctrl-D." << std::endl;
  }
  const absl::StatusOr<std::string> text =
      ReadTransactionText(path == "-" ? context.io.in : file);
  if (!text.ok()) return text.status();
  absl::StatusOr<kv::Transaction> parsed = ParseTransaction(*text);
  if (parsed.ok()) return parsed;
  const absl::Status syntax = CheckJsonSyntax(*text);
  return syntax.ok() ? parsed.status() : syntax;
}

void AddComparison(const kv::Comparison& comparison, kv739_txn* txn) {
  const char* key = comparison.key.data();
  const size_t length = comparison.key.size();
  switch (comparison.kind) {
    case kv::Comparison::Kind::kVersion:
      kv739_txn_if_version(txn, key, length, comparison.number);
      break;
    case kv::Comparison::Kind::kValue:
      kv739_txn_if_value(txn, key, length, comparison.value.data(),
                         comparison.value.size());
      break;
    case kv::Comparison::Kind::kExpiry:
      kv739_txn_if_expiry(txn, key, length, comparison.number);
      break;
    case kv::Comparison::Kind::kAbsent:
      kv739_txn_if_absent(txn, key, length);
      break;
    case kv::Comparison::Kind::kPresent:
      kv739_txn_if_present(txn, key, length);
      break;
  }
}

// It points into `step`.
kv739_request LibraryRequest(const kv::Step& step) {
  kv739_request request = {};
  request.struct_size = sizeof request;
  request.action = static_cast<int>(step.action);
  request.options = step.options.mask();
  request.key = {step.key.data(), step.key.size()};
  request.value = {step.value.data(), step.value.size()};
  request.if_version = step.options.Get(kv::Option::kIfVersion);
  request.delta = step.options.GetSigned(kv::Option::kDelta, 0);
  request.min = step.options.GetSigned(kv::Option::kMin, 0);
  request.max = step.options.GetSigned(kv::Option::kMax, 0);
  request.ttl_ms = step.options.GetSigned(kv::Option::kTtl, 0);
  return request;
}

// The commit reports any error of these calls.
Handle<kv739_txn> LibraryTransaction(const kv::Transaction& transaction) {
  Handle<kv739_txn> txn(kv739_txn_new());
  for (const kv::Comparison& comparison : transaction.comparisons) {
    AddComparison(comparison, txn.get());
  }
  for (const kv::Branch branch : kv::kBranches) {
    const auto add = branch == kv::kThen ? kv739_txn_then : kv739_txn_else;
    for (const kv::Step& step : transaction.branches[branch]) {
      const kv739_request request = LibraryRequest(step);
      add(txn.get(), &request);
    }
  }
  return txn;
}

kv::TransactionResult ReadStepResults(bool succeeded,
                                      const kv739_result* commit) {
  kv::TransactionResult all = {.succeeded = succeeded};
  for (size_t n = 0; n < kv739_result_count(commit); ++n) {
    const kv739_result* step = kv739_result_at(commit, n);
    size_t length = 0;
    const char* value = kv739_result_value(step, &length);
    all.results.push_back(
        {.found = kv739_result_found(step) != 0,
         .version = kv739_result_version(step),
         .value = std::string(value, length),
         .ttl_ms = static_cast<kv::Millis>(kv739_result_ttl_ms(step)),
         .expiry = kv739_result_expiry(step),
         .type = kv739_result_is_hash(step) != 0 ? kv::ValueType::kHash
                                                 : kv::ValueType::kBytes});
  }
  return all;
}

int CommitTransaction(Context& context, const std::string& file) {
  const absl::StatusOr<kv::Transaction> transaction =
      LoadTransaction(context, file);
  const absl::Status valid = transaction.ok()
                                 ? kv::ValidateTransaction(*transaction)
                                 : transaction.status();
  if (!valid.ok()) {
    return context.Fail(
        kUsage, absl::StrCat(file == "-" ? "standard input" : Escape(file),
                             ": ", valid.message()));
  }
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv739_result* raw = nullptr;
  const Handle<kv739_txn> txn = LibraryTransaction(*transaction);
  const int code =
      kv739_client_commit(*client, txn.get(), context.options.timeout_ms, &raw);
  const Handle<kv739_result> result(raw);
  if (code < 0) return context.Fail(ExitOf(code), kv739_last_error());
  const bool succeeded = code == 0;
  context.changed =
      transaction->WritesIn(succeeded ? kv::kThen : kv::kElse) > 0;
  context.io.out << JsonLine(
      TransactionResultJson(*transaction, ReadStepResults(succeeded, raw)));
  return succeeded ? kOk : kNo;
}

constexpr char kTxnHelp[] =
    "The input is the JSON of POST /v1/txn:\n"
    "  {\"if\":   [{\"key\": \"a\", \"version\": \"12\"}],\n"
    "   \"then\": [{\"op\": \"set\", \"key\": \"a\", \"value\": \"1\"}],\n"
    "   \"else\": [{\"op\": \"get\", \"key\": \"a\"}]}\n"
    "If all comparisons hold, the `then` operations run atomically, otherwise "
    "the `else` operations. The output is one line of JSON with `succeeded` "
    "and `results`. If an operation is rejected, nothing is written or "
    "printed, and the exit status is also 1.";

}  // namespace

void AddTxn(Command* app) {
  auto* const file = app->Keep<std::string>("-");
  CLI::App* verb =
      app->Add("txn", "Run a transaction (exit status 1 if `else` ran)",
               {"kv739 txn transfer.json", "kv739 txn < transfer.json"},
               [file](Context& c) { return CommitTransaction(c, *file); })
          ->footer(kTxnHelp);
  verb->add_option("FILE", *file, "JSON file (default: standard input)");
}

}  // namespace kv739::command
