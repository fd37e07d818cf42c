#include "client/command/transfer/line_reader.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace kv739::command::transfer {
namespace {

constexpr size_t kChunkBytes = 64 << 10;

// Files that are recognized by their first bytes, and rejected.
struct Signature {
  absl::string_view bytes;
  const char* problem;
};
constexpr char kCompressed[] = "the input is compressed; decompress it first";
constexpr char kSpreadsheet[] =
    "the input is a spreadsheet or an archive; save it as CSV";
constexpr Signature kSignatures[] = {{"\x1f\x8b", kCompressed},
                                     {"\x28\xb5\x2f\xfd", kCompressed},
                                     {"\xfd\x37zXZ", kCompressed},
                                     {"PK\x03\x04", kSpreadsheet},
                                     {"\xd0\xcf\x11\xe0", kSpreadsheet}};

// A chunk at a time, because a long text may have only carriage returns.
size_t FindLineEnd(absl::string_view text, size_t from) {
  for (; from < text.size(); from += kChunkBytes) {
    const absl::string_view chunk = text.substr(from, kChunkBytes);
    const size_t feed = chunk.find('\n');
    const size_t end = std::min(feed, chunk.substr(0, feed).find('\r'));
    if (end != absl::string_view::npos) return from + end;
  }
  return absl::string_view::npos;
}

}  // namespace

bool LineReader::Next() {
  if (std::exchange(unread_, false)) return true;
  // Only now is the rest of a long line skipped: it may have no end.
  while (too_long_) {
    if (!ReadLine()) return false;
  }
  if (!ReadLine()) return false;
  ++number_;
  return true;
}

absl::string_view LineReader::Peek(size_t at_least) {
  while (buffer_.size() - consumed_ < at_least && !exhausted_ && status_.ok()) {
    Fill();
  }
  return status_.ok() ? absl::string_view(buffer_).substr(consumed_) : "";
}

bool LineReader::ReadLine() {
  size_t searched = 0;
  while (status_.ok()) {
    const absl::string_view rest = absl::string_view(buffer_).substr(consumed_);
    const size_t length = std::min(FindLineEnd(rest, searched), rest.size());
    too_long_ = length > kMaxLineBytes;
    // One byte more tells CR from CRLF.
    if (too_long_ || length + 1 < rest.size() || exhausted_) {
      text_ = rest.substr(0, std::min(length, kMaxLineBytes));
      const bool two = absl::StartsWith(rest.substr(length), "\r\n");
      end_ = too_long_ ? "" : rest.substr(length, two ? 2 : 1);
      consumed_ += text_.size() + end_.size();
      return !rest.empty();
    }
    searched = length;
    Fill();
  }
  return false;
}

void LineReader::Fill() {
  buffer_.erase(0, std::exchange(consumed_, 0));
  chunk_.resize(kChunkBytes);
  errno = 0;
  in_->read(chunk_.data(), kChunkBytes);
  if (in_->bad()) {
    status_ = absl::DataLossError(absl::StrCat(
        "read failed: ", errno == 0 ? "I/O error" : std::strerror(errno)));
    return;
  }
  absl::string_view bytes(chunk_.data(), static_cast<size_t>(in_->gcount()));
  exhausted_ = bytes.size() < kChunkBytes;
  const bool is_first = bytes_read_ == 0;
  bytes_read_ += bytes.size();
  if (expected_bytes_ && (bytes_read_ > *expected_bytes_ ||
                          (exhausted_ && bytes_read_ < *expected_bytes_))) {
    status_ = absl::DataLossError("the file has changed during the import");
    return;
  }
  for (const Signature& signature : kSignatures) {
    if (is_first && absl::StartsWith(bytes, signature.bytes)) {
      status_ = absl::InvalidArgumentError(signature.problem);
    }
  }
  decoder_.Append(bytes, exhausted_, &buffer_);
}

}  // namespace kv739::command::transfer
