// import: its command line. importer.cc does the work.
#include <string>

#include "absl/strings/ascii.h"
#include "client/command/base/option_values.h"
#include "client/command/commands.h"
#include "client/command/transfer/transfer.h"

namespace kv739::command {
namespace {

constexpr char kImportHelp[] =
    "Reads the output of `kv739 export`, `kv739 --json scan`, `consul kv "
    "export` or `etcdctl get "
    "--prefix '' -w json`; CSV with the columns key and value; or the keys "
    "of a running Redis or Valkey at "
    "redis://[USER@]HOST[:PORT][/DATABASE] (rediss:// for TLS). A file or a "
    "Redis is validated before the first "
    "write. A pipe is imported up to its first bad line. Lines with the same "
    "key are written in order, and keys get new versions. Keys expire at their "
    "date (expires_unix_ms); without one, ttl_ms counts from the import. An "
    "import is not atomic, but you can run "
    "it again after a failure. --timeout applies to each write and each reply "
    "of Redis (default: 30 s).";

std::string CheckDelimiter(const std::string& word) {
  const bool valid =
      word == "tab" || word == "\t" ||
      (word.size() == 1 && absl::ascii_ispunct(word[0]) && word != "\"");
  return valid ? "" : "must be one punctuation character, or tab";
}

void AddEtcdOptions(CLI::App* verb, ImportArguments* a) {
  const auto set_ttl = [a](const std::string& word) {
    a->lease_ttl_ms = TtlArgument("--lease-ttl", word);
  };
  verb->add_option_function<std::string>(
          "--lease-ttl", set_ttl,
          "etcd: time to live of keys with a lease, such as 1h (default: "
          "they are bad keys)")
      ->type_name("TIME");
  verb->add_flag("--allow-empty", a->allow_empty,
                 "etcd: accept an input whose values are all empty");
}

void AddRedisOptions(CLI::App* verb, ImportArguments* a) {
  const auto add = [verb](const char* name, std::string* path,
                          const char* help) {
    return verb->add_option(name, *path, help)->type_name("FILE");
  };
  add("--redis-password-file", &a->redis_password_file,
      "File with the password (default: $REDISCLI_AUTH)");
  verb->add_option("--redis-into", a->redis_into,
                   "Target database (default: that of the URL, or of each key "
                   "of a file)")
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
      ->type_name("PREFIX");
  verb->add_flag("--if-absent", a->if_absent, "Do not overwrite existing keys");
  verb->add_option("--rate", a->rate, "Maximum keys per second")
      ->check(CLI::Range(1, 1'000'000'000));
  verb->add_flag("--dry-run", a->dry_run,
                 "Only validate the input; needs no cluster");
  verb->add_option("--min-keys", a->min_keys,
                   "Fail if the input has fewer keys (default: 1)")
      ->check(WholeNumber());
  verb->add_option_function<std::string>(
          "--ttl",
          [a](const std::string& word) { a->ttl_as_then = word == "as-then"; },
          "Keys expire at their original date (default), or get the time that "
          "they had left at the export")
      ->check(CLI::IsMember({"original", "as-then"}));
  verb->add_option("--skip-bad", a->skip_bad,
                   "Write bad lines or keys to FILE and import the rest")
      ->type_name("FILE");
  AddEtcdOptions(verb, a);
  AddRedisOptions(verb, a);
  verb->footer(kImportHelp);
}

}  // namespace

void AddImport(Command* app) {
  auto* const a = app->Keep<ImportArguments>();
  AddImportOptions(
      app->Add("import",
               "Load keys from JSON lines, CSV, etcd, Consul or Redis",
               {"kv739 import keys.jsonl",
                "kv739 import users.csv --if-absent --rate 5000",
                "kv739 import etcd.json --lease-ttl 1h",
                "kv739 import redis://localhost:6379 --dry-run",
                "kv739 -c old:50051 export | kv739 -c new:50051 import -"},
               [a](Context& c) { return Import(c, *a); }),
      a);
}

}  // namespace kv739::command
