// The command lines of `kv739 export` and `kv739 import`.
#include <memory>
#include <string>

#include "absl/strings/ascii.h"
#include "client/command/backup_verbs.h"
#include "client/command/base/option_values.h"
#include "client/command/key_verbs.h"
#include "client/command/transfer_verbs.h"

namespace kv739::command {
namespace {

constexpr char kExportHelp[] =
    "Writes the data to standard output and the count to standard error. "
    "Without "
    "--from, an export is not a snapshot: a key that changes during it may "
    "have its old "
    "or new value. JSON lines include the time to live that is left; CSV omits "
    "it, with a warning. "
    "The output is complete only if the exit status is 0. With "
    "--stale, the status is 4 if the server lacks some slots. --timeout "
    "applies to each page of keys (default: 30 s).";

constexpr char kImportHelp[] =
    "Reads the output of `kv739 export`, `kv739 --json scan`, `consul kv "
    "export` or `etcdctl get "
    "--prefix '' -w json`; CSV with the columns key and value; or the strings "
    "and hashes of a running Redis or Valkey at "
    "redis://[USER@]HOST[:PORT][/DATABASE] (rediss:// for TLS). A file or a "
    "Redis is validated before the first "
    "write. A pipe is imported up to its first bad line. Lines with the same "
    "key are written in order, and keys get new versions. A time to live "
    "(ttl_ms) counts from the import. An import is not atomic, but you can run "
    "it again after a failure. --timeout applies to each write and each reply "
    "of Redis (default: 30 s).";

std::string CheckDelimiter(const std::string& word) {
  const bool valid =
      word == "tab" || word == "\t" ||
      (word.size() == 1 && absl::ascii_ispunct(word[0]) && word != "\"");
  return valid ? "" : "must be one punctuation character, or tab";
}

void AddExportOptions(CLI::App* verb, ExportArguments* a) {
  verb->add_option("--prefix", a->prefix, "Export only keys with this prefix")
      ->type_name("PREFIX");
  verb->add_option("--format", a->format, "Output format (default: jsonl)")
      ->check(CLI::IsMember({"jsonl", "csv"}));
  verb->add_flag("--base64", a->base64,
                 "Encode keys and values; required for binary data in CSV");
  CLI::Option* stale = verb->add_flag(
      "--stale", a->stale, "Read one server's data, even without a majority");
  CLI::Option* server =
      verb->add_option("--server", a->server, "Server to read with --stale")
          ->type_name("ADDRESS");
  stale->needs(server);
  server->needs(stale);
  verb->footer(kExportHelp);
}

void AddEtcdOptions(CLI::App* verb, ImportArguments* a) {
  const auto set_ttl = [a](const std::string& word) {
    a->lease_ttl_ms = TtlArgument("--lease-ttl", word);
  };
  verb->add_option_function<std::string>(
          "--lease-ttl", set_ttl,
          "etcd: time to live of keys with a lease, such as 1h (default: "
          "leave them out)")
      ->type_name("TIME");
  verb->add_flag("--allow-empty", a->allow_empty,
                 "etcd: accept an input whose values are all empty");
}

void AddRedisOptions(CLI::App* verb, ImportArguments* a) {
  const auto add = [verb](const char* name, std::string* path,
                          const char* help) {
    return verb->add_option(name, *path, help)
        ->type_name("FILE")
        ->check(RejectEmpty);
  };
  add("--redis-password-file", &a->redis_password_file,
      "File with the password (default: $REDISCLI_AUTH)");
  verb->add_option("--redis-into", a->redis_into,
                   "Target database (default: that of the URL)")
      ->type_name("NUMBER")
      ->check(WholeNumber());
  add("--redis-ca", &a->redis_tls.ca,
      "CA to trust for rediss:// (default: the system's)");
  CLI::Option* certificate = add("--redis-cert", &a->redis_tls.certificate,
                                 "Client certificate for rediss://");
  CLI::Option* key =
      add("--redis-key", &a->redis_tls.key, "Private key of that certificate");
  certificate->needs(key);
  key->needs(certificate);
}

void AddImportOptions(CLI::App* verb, ImportArguments* a) {
  verb->add_option("FILE", a->file,
                   "Input file, - for standard input, or redis://HOST:PORT")
      ->required();
  verb->add_option("--format", a->format, "Input format (default: detected)")
      ->check(CLI::IsMember({"jsonl", "csv", "etcd", "consul"}));
  verb->add_option("--delimiter", a->delimiter,
                   "CSV delimiter: a character or `tab` (default: detected)")
      ->type_name("CHAR")
      ->check(CheckDelimiter);
  verb->add_flag("--no-header", a->no_header,
                 "Read CSV that has no header row");
  verb->add_option("--prefix", a->prefix, "Import only keys with this prefix")
      ->type_name("PREFIX")
      ->check(RejectEmpty);
  verb->add_flag("--if-absent", a->if_absent, "Do not overwrite existing keys");
  verb->add_option("--rate", a->rate, "Maximum keys per second")
      ->check(CLI::Range(1, 1'000'000'000));
  verb->add_flag("--dry-run", a->dry_run,
                 "Only validate the input; needs no cluster");
  verb->add_option("--min-keys", a->min_keys,
                   "Fail if the input has fewer keys to import")
      ->check(WholeNumber());
  verb->add_option("--skip-bad", a->skip_bad,
                   "Write bad lines or keys to FILE and import the rest")
      ->type_name("FILE")
      ->check(RejectEmpty);
  AddEtcdOptions(verb, a);
  AddRedisOptions(verb, a);
  verb->footer(kImportHelp);
}

}  // namespace

void AddTransferVerbs(CLI::App* app, std::function<int(Context&)>* chosen) {
  // The arguments outlive the parser: verbs run after it is gone.
  const auto out = std::make_shared<ExportArguments>();
  CLI::App* verb = app->add_subcommand(
      "export", "Write keys and values as JSON lines or CSV");
  AddExportOptions(verb, out.get());
  verb->callback([chosen, out, from = AddExportFromOptions(verb)] {
    *chosen = from(*out);
    if (*chosen) return;
    *chosen = [out](Context& context) { return Export(context, *out); };
  });

  const auto in = std::make_shared<ImportArguments>();
  verb = app->add_subcommand(
      "import", "Load keys from JSON lines, CSV, etcd, Consul or Redis");
  verb->callback([chosen, in] {
    *chosen = [in](Context& context) { return Import(context, *in); };
  });
  AddImportOptions(verb, in.get());
}

}  // namespace kv739::command
