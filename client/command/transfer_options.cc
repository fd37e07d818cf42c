// The command lines of `kv739 export` and `kv739 import`.
#include <memory>
#include <string>

#include "absl/strings/ascii.h"
#include "client/command/transfer_verbs.h"

namespace kv739::command {
namespace {

constexpr char kExportHelp[] =
    R"(Writes to standard output, and the count to standard error (with --json, as
JSON). An export is a scan, not a snapshot: keys that change meanwhile have an
older or a newer value. The output is complete only if the exit status is 0.
With --stale it is 4 if the server lacks some slots. --timeout is for each page
(30 s).

Examples:
  kv739 export > keys.jsonl
  kv739 export --prefix users/ --format csv > users.csv
  kv739 export --stale --server db1:50051 > db1.jsonl)";

constexpr char kImportHelp[] =
    R"(Reads what `kv739 export` or `kv739 --json scan` wrote, or CSV with the columns
key and value. A file is checked completely before the first write. A pipe is
imported up to its first bad line. Lines of one key are written in order, and
keys get new versions. An import is not atomic: after a failure it reports how
many keys were written, and it can be run again. --timeout is for each write
(30 s).

Examples:
  kv739 import keys.jsonl
  kv739 import users.csv --if-absent --rate 5000
  kv739 -c old:50051 export | kv739 -c new:50051 import -)";

// An unset variable of a script would otherwise turn the option off.
std::string RejectEmpty(const std::string& word) {
  return word.empty() ? "must not be empty" : "";
}

std::string CheckDelimiter(const std::string& word) {
  const bool valid =
      word == "tab" || word == "\t" ||
      (word.size() == 1 && absl::ascii_ispunct(word[0]) && word != "\"");
  return valid ? "" : "must be one punctuation character, or tab";
}

void AddExportOptions(CLI::App* verb, ExportArguments* a) {
  verb->add_option("--prefix", a->prefix, "only keys that begin with it");
  verb->add_option("--format", a->format, "JSON lines or CSV (jsonl)")
      ->check(CLI::IsMember({"jsonl", "csv"}));
  verb->add_flag("--base64", a->base64,
                 "encode all keys and values; CSV needs it for binary data");
  CLI::Option* stale = verb->add_flag(
      "--stale", a->stale, "read what one server has; needs no majority");
  CLI::Option* server =
      verb->add_option("--server", a->server, "host:port of that server");
  stale->needs(server);
  server->needs(stale);
  verb->footer(kExportHelp);
}

void AddImportOptions(CLI::App* verb, ImportArguments* a) {
  verb->add_option("FILE", a->file, "the input; - reads standard input")
      ->required();
  verb->add_option("--format", a->format, "JSON lines or CSV (detected)")
      ->check(CLI::IsMember({"jsonl", "csv"}));
  verb->add_option("--delimiter", a->delimiter,
                   "of CSV: a character, or tab (detected)")
      ->check(CheckDelimiter);
  verb->add_flag("--no-header", a->no_header,
                 "the CSV has no header: each row is a key and its value");
  verb->add_option("--prefix", a->prefix, "only keys that begin with it")
      ->check(RejectEmpty);
  verb->add_flag("--if-absent", a->if_absent, "do not overwrite existing keys");
  verb->add_option("--rate", a->rate, "maximum number of keys a second")
      ->check(CLI::Range(1, 1'000'000'000));
  verb->add_flag("--dry-run", a->dry_run,
                 "only check the input; needs no cluster");
  verb->add_option("--skip-bad", a->skip_bad,
                   "write bad lines to this file, and import the others")
      ->type_name("FILE")
      ->check(RejectEmpty);
  verb->footer(kImportHelp);
}

}  // namespace

void AddTransferVerbs(CLI::App* app, std::function<int(Context&)>* chosen) {
  // The arguments outlive the parser: verbs run after it is gone.
  const auto out = std::make_shared<ExportArguments>();
  CLI::App* verb = app->add_subcommand(
      "export", "Write keys and values as JSON lines or CSV");
  verb->callback([chosen, out] {
    *chosen = [out](Context& context) { return Export(context, *out); };
  });
  AddExportOptions(verb, out.get());

  const auto in = std::make_shared<ImportArguments>();
  verb = app->add_subcommand("import",
                             "Store keys and values from JSON lines or CSV");
  verb->callback([chosen, in] {
    *chosen = [in](Context& context) { return Import(context, *in); };
  });
  AddImportOptions(verb, in.get());
}

}  // namespace kv739::command
