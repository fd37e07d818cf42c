#include "server/rpc/bounded_request.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>
#include <grpcpp/support/proto_buffer_reader.h>
#include <zlib.h>

#include <array>
#include <cstdint>
#include <string>
#include <type_traits>

#include "absl/strings/str_cat.h"
#include "server/rpc/grpc_status.h"

namespace kv739::server {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::internal::WireFormatLite;
using google::protobuf::io::CodedInputStream;

// A shorter message cannot have too many fields.
constexpr size_t kAlwaysFewFields = kMaxRequestFields;

bool IsCompressed(const grpc::ByteBuffer& buffer) {
  // The C++ class has no accessor for the C buffer, which is its only member.
  static_assert(std::is_standard_layout_v<grpc::ByteBuffer> &&
                sizeof(grpc::ByteBuffer) == sizeof(void*));
  const grpc_byte_buffer* const raw =
      *reinterpret_cast<grpc_byte_buffer* const*>(&buffer);
  return raw->data.raw.compression != GRPC_COMPRESS_NONE;
}

// Skips a message and subtracts its fields from `left`. False if they are too
// many, or if it is malformed.
bool SkipFields(const Descriptor& type, CodedInputStream* in, int64_t* left) {
  while (const uint32_t tag = in->ReadTag()) {
    const WireFormatLite::WireType wire = WireFormatLite::GetTagWireType(tag);
    // proto3 has no groups, and they would hide their fields.
    if (--*left < 0 || wire == WireFormatLite::WIRETYPE_START_GROUP) {
      return false;
    }
    if (wire != WireFormatLite::WIRETYPE_LENGTH_DELIMITED) {
      if (!WireFormatLite::SkipField(in, tag)) return false;
      continue;
    }
    int length = 0;
    if (!in->ReadVarintSizeAsInt(&length)) return false;
    const FieldDescriptor* const field =
        type.FindFieldByNumber(WireFormatLite::GetTagFieldNumber(tag));
    if (field == nullptr || field->message_type() == nullptr) {
      if (field != nullptr && field->is_packable()) *left -= length;
      if (*left < 0 || !in->Skip(length)) return false;
      continue;
    }
    const auto [limit, depth_left] =
        in->IncrementRecursionDepthAndPushLimit(length);
    if (depth_left < 0 || !SkipFields(*field->message_type(), in, left) ||
        !in->DecrementRecursionDepthAndPopLimit(limit)) {
      return false;
    }
  }
  return in->ConsumedEntireMessage();
}

// Replaces the contents of `buffer`.
absl::Status Decompress(grpc::ByteBuffer* buffer, size_t max_bytes) {
  constexpr int kGzipOrDeflate = 32;
  grpc::Slice packed;
  z_stream stream = {};
  if (!buffer->DumpToSingleSlice(&packed).ok() ||
      inflateInit2(&stream, MAX_WBITS + kGzipOrDeflate) != Z_OK) {
    return absl::InternalError("cannot initialize decompression");
  }
  stream.next_in = const_cast<Bytef*>(packed.begin());  // only read
  stream.avail_in = static_cast<uInt>(packed.size());
  std::string plain;
  std::array<char, 16 << 10> part;
  int code = Z_OK;
  while (code == Z_OK && plain.size() <= max_bytes) {
    stream.next_out = reinterpret_cast<Bytef*>(part.data());
    stream.avail_out = static_cast<uInt>(part.size());
    code = inflate(&stream, Z_NO_FLUSH);
    plain.append(part.data(), part.size() - stream.avail_out);
  }
  inflateEnd(&stream);
  if (plain.size() > max_bytes) {
    return absl::ResourceExhaustedError(absl::StrCat(
        "a decompressed message is longer than ", max_bytes, " bytes"));
  }
  if (code != Z_STREAM_END) {
    return absl::InvalidArgumentError("malformed compressed message");
  }
  const grpc::Slice slice(plain);
  grpc::ByteBuffer(&slice, 1).Swap(buffer);
  return absl::OkStatus();
}

absl::Status ParseWithinBounds(grpc::ByteBuffer* buffer, size_t max_bytes,
                               google::protobuf::Message* message) {
  if (buffer->Length() > max_bytes) {
    return absl::ResourceExhaustedError(
        absl::StrCat("a message is longer than ", max_bytes, " bytes"));
  }
  if (IsCompressed(*buffer)) {
    if (absl::Status status = Decompress(buffer, max_bytes); !status.ok())
      return status;
  }
  int64_t fields_left = kMaxRequestFields;
  bool valid = true;
  if (buffer->Length() > kAlwaysFewFields) {
    grpc::ProtoBufferReader reader(buffer);
    CodedInputStream in(&reader);
    valid = SkipFields(*message->GetDescriptor(), &in, &fields_left);
  }
  if (fields_left < 0) {
    return absl::ResourceExhaustedError(
        absl::StrCat("a message has more than ", kMaxRequestFields, " fields"));
  }
  grpc::ProtoBufferReader reader(buffer);
  if (valid && message->ParseFromZeroCopyStream(&reader))
    return absl::OkStatus();
  return absl::InvalidArgumentError("malformed message");
}

}  // namespace

grpc::Status BoundedRequest::Parse(grpc::ByteBuffer* buffer) {
  status = ParseWithinBounds(buffer, max_bytes, message);
  buffer->Clear();
  if (status.ok() || (owner_rejects && absl::IsResourceExhausted(status))) {
    return grpc::Status::OK;
  }
  return ToGrpcStatus(status);
}

}  // namespace kv739::server
