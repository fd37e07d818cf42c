// txn: reads a transaction as JSON, commits it, and prints the result as JSON.
#include <cerrno>
#include <cstring>
#include <fstream>
#include <optional>
#include <sstream>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "client/api/requests.h"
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

int CommitTransaction(Context& context, const std::string& file) {
  const absl::StatusOr<kv::Transaction> transaction =
      LoadTransaction(context, file);
  absl::StatusOr<kv::Request> request =
      transaction.ok() ? kv::TransactionRequest(*transaction)
                       : transaction.status();
  if (!request.ok()) {
    return context.Fail(
        kUsage, absl::StrCat(file == "-" ? "standard input" : Escape(file),
                             ": ", request.status().message()));
  }
  const absl::StatusOr<kv739_client*> client = context.Data();
  if (!client.ok()) return context.FailUsage(client.status());
  kv::Result result;
  const int code = client::Execute(*client, *std::move(request),
                                   context.options.timeout_ms, &result);
  if (code < 0) return context.Fail(ExitOf(code), kv739_last_error());
  const kv::TransactionResult& ran = *result.transaction;
  context.changed =
      transaction->WritesIn(ran.succeeded ? kv::kThen : kv::kElse) > 0;
  context.io.out << JsonLine(TransactionResultJson(*transaction, ran));
  return ran.succeeded ? kOk : kNo;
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
