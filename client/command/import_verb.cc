// import: reads a file once to check it and again to write it. A pipe can be
// read only once, so it is checked while it is written.
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "client/admin/report/text.h"
#include "client/command/base/progress.h"
#include "client/command/transfer/bulk_writer.h"
#include "client/command/transfer/encoder.h"
#include "client/command/transfer/record_reader.h"
#include "client/command/transfer_verbs.h"
#include "client/command/verbs.h"

namespace kv739::command {
namespace {

// What one pass over the input has found.
struct InputCounts {
  uint64_t valid = 0;
  uint64_t filtered = 0;  // without the prefix
  uint64_t bad = 0;

  bool operator==(const InputCounts&) const = default;
};

transfer::ReadOptions ReadOptionsOf(const ImportArguments& arguments) {
  transfer::ReadOptions options;
  options.csv.header = !arguments.no_header;
  if (!arguments.delimiter.empty()) {
    options.csv.delimiter =
        arguments.delimiter == "tab" ? '\t' : arguments.delimiter.front();
  }
  if (arguments.format == "jsonl") {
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

class Importer {
 public:
  Importer(Context* context, const ImportArguments& arguments)
      : context_(*context),
        arguments_(arguments),
        name_(arguments.file == "-" ? "standard input"
                                    : Escape(arguments.file)),
        progress_(*context, /*wanted=*/true) {}

  int Run();

 private:
  absl::Status Open();
  absl::Status CheckAndWrite();
  // Reads the input up to its end or to the first failure. Without a writer
  // it only checks.
  absl::Status Pass(transfer::BulkWriter* writer);
  absl::Status SkipBad(const transfer::Record& record);
  absl::Status InputError(absl::string_view problem) const {
    return absl::InvalidArgumentError(absl::StrCat(name_, ": ", problem));
  }
  void ShowProgress(const transfer::BulkWriter* writer);
  void Summarize(bool complete) const;

  Context& context_;
  const ImportArguments& arguments_;
  const std::string name_;  // of the input, for messages
  ProgressLine progress_;
  std::ifstream file_;
  std::istream* in_ = nullptr;
  std::ofstream bad_lines_;
  std::optional<transfer::BulkWriter> writer_;  // none in a dry run
  std::optional<InputCounts> checked_;          // of the first of two passes
  std::optional<uint64_t> checked_bytes_;
  InputCounts read_;
  transfer::WriteCounts written_;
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
  if (!input.ok()) exit = context_.FailUsage(input);
  if (failure.code != KV739_OK) {
    exit = context_.Fail(written_.unknown > 0 ? kUnknown : ExitOf(failure.code),
                         absl::StrCat(name_, ": line ", failure.line,
                                      ": the write failed: ", failure.message));
  }
  Summarize(exit == kOk);
  return exit;
}

absl::Status Importer::Open() {
  const bool is_stdin = arguments_.file == "-";
  if (is_stdin && context_.in_shell) {
    return absl::InvalidArgumentError(
        "the shell reads its commands from standard input; name a file");
  }
  in_ = is_stdin ? &context_.io.in : &file_;
  if (!is_stdin) {
    file_.open(arguments_.file, std::ios::binary);
    if (!file_.is_open()) return FileError("open", arguments_.file);
  }
  if (!arguments_.dry_run) {
    const absl::StatusOr<kv739_client*> client = context_.Data();
    if (!client.ok()) return client.status();
    writer_.emplace(
        *client, transfer::WriteOptions{
                     .if_absent = arguments_.if_absent,
                     .rate = static_cast<uint64_t>(arguments_.rate),
                     .timeout_ms = static_cast<int>(absl::ToInt64Milliseconds(
                         context_.Timeout(kTransferTimeout)))});
  }
  if (arguments_.skip_bad.empty()) return absl::OkStatus();
  // `--skip-bad keys.jsonl` must not destroy data, be it the input or not.
  std::error_code error;
  if (std::filesystem::file_size(arguments_.skip_bad, error) > 0 && !error) {
    return absl::InvalidArgumentError(
        absl::StrCat("--skip-bad would overwrite ", Escape(arguments_.skip_bad),
                     "; remove it, or name another file"));
  }
  bad_lines_.open(arguments_.skip_bad, std::ios::binary);
  return bad_lines_.is_open() ? absl::OkStatus()
                              : FileError("create", arguments_.skip_bad);
}

absl::Status Importer::CheckAndWrite() {
  if (!writer_) return Pass(nullptr);
  const std::istream::pos_type start = in_->tellg();
  if (start == std::istream::pos_type(-1)) return Pass(&*writer_);
  if (absl::Status status = Pass(nullptr); !status.ok()) return status;
  checked_ = std::exchange(read_, {});
  in_->clear();
  checked_bytes_ = static_cast<uint64_t>(in_->tellg() - start);
  if (!in_->seekg(start)) return InputError("cannot read it a second time");
  return Pass(&*writer_);
}

absl::Status Importer::Pass(transfer::BulkWriter* writer) {
  transfer::ReadOptions options = ReadOptionsOf(arguments_);
  options.bytes = checked_bytes_;
  transfer::RecordReader reader(in_, options);
  if (!checked_) {
    for (const std::string& note : reader.notes()) {
      context_.io.err << "kv739: " << name_ << ": " << note << std::endl;
    }
  }
  transfer::Record record;
  while (reader.Next(&record)) {
    if (record.bad()) {
      if (absl::Status status = SkipBad(record); !status.ok()) return status;
    } else if (!absl::StartsWith(record.key, arguments_.prefix)) {
      ++read_.filtered;
    } else {
      ++read_.valid;
      // The writer reports its own failure.
      if (writer != nullptr && !writer->Add(std::exchange(record, {}))) {
        return absl::OkStatus();
      }
    }
    if (progress_.Due()) ShowProgress(writer);
  }
  if (!reader.status().ok()) return InputError(reader.status().message());
  if (checked_ && *checked_ != read_) {
    return InputError("the file has changed during the import");
  }
  if (!bad_lines_.is_open()) return absl::OkStatus();
  bad_lines_.close();
  return bad_lines_ ? absl::OkStatus()
                    : FileError("write", arguments_.skip_bad);
}

absl::Status Importer::SkipBad(const transfer::Record& record) {
  ++read_.bad;
  if (arguments_.skip_bad.empty()) {
    return InputError(absl::StrCat("line ", record.line, ": ", record.problem));
  }
  if (checked_) return absl::OkStatus();  // the first pass has saved it
  std::string line = absl::StrCat(R"({"line":)", record.line, R"(,"reason":)");
  transfer::AppendJsonBytes(record.problem, &line);
  line += R"(,"text":)";
  transfer::AppendJsonBytes(record.text, &line);
  bad_lines_ << line << "}\n" << std::flush;
  return bad_lines_ ? absl::OkStatus()
                    : FileError("write", arguments_.skip_bad);
}

void Importer::ShowProgress(const transfer::BulkWriter* writer) {
  if (writer == nullptr) {
    progress_.Show("checking: " + Count(read_.valid, "key"));
    return;
  }
  const transfer::WriteCounts counts = writer->counts();
  progress_.Show(absl::StrCat(
      "importing: ", counts.written + counts.existing,
      checked_ ? absl::StrCat(" of ", checked_->valid) : "", " keys"));
}

void Importer::Summarize(bool complete) const {
  if (context_.options.json) {
    context_.Print({{"complete", complete},
                    {"dry_run", arguments_.dry_run},
                    {"valid", checked_.value_or(read_).valid},
                    {"filtered", checked_.value_or(read_).filtered},
                    {"bad", checked_.value_or(read_).bad},
                    {"written", written_.written},
                    {"existing", written_.existing},
                    {"failed", written_.failed},
                    {"unknown", written_.unknown}});
    return;
  }
  std::string text;
  if (!complete) {
    text =
        absl::StrCat("stopped: ", Count(written_.written, "key"), " written");
  } else if (arguments_.dry_run) {
    text = absl::StrCat("dry run: ", Count(read_.valid, "key"), " to import");
  } else {
    text = "imported " + Count(written_.written, "key");
  }
  const auto add = [&text](uint64_t count, absl::string_view what) {
    if (count > 0) absl::StrAppend(&text, ", ", count, " ", what);
  };
  add(written_.existing, "already existed");
  add(written_.failed, "failed");
  add(written_.unknown, "with an unknown outcome");
  if (complete) add(read_.filtered, "without the prefix");
  if (const uint64_t bad = checked_.value_or(read_).bad;
      bad > 0 && !arguments_.skip_bad.empty()) {
    absl::StrAppend(&text, ", ", Count(bad, "bad line"), " skipped (see ",
                    Escape(arguments_.skip_bad), ")");
  }
  context_.io.err << text << std::endl;
}

}  // namespace

int Import(Context& context, const ImportArguments& arguments) {
  return Importer(&context, arguments).Run();
}

}  // namespace kv739::command
