# Generated in the build tree, twice: the full runtime with services for
# servers, tests and the kv739 command (kv739_proto), and the lite runtime for
# lib739kv (kv739_proto_lite), which must live beside a program's own protobuf.
set(GRPC_PLUGIN $<TARGET_FILE:gRPC::grpc_cpp_plugin>)
set(PUBLIC_PROTOS kv739/v1/kv.proto kv739/v1/cluster.proto kv739/v1/admin.proto)
# Not in lib739kv.
set(SERVER_PROTOS raft/v1/raft.proto grpc/health/v1/health.proto
  grpc/reflection/v1alpha/reflection.proto kv739/kvstore/kvstore.proto)

# FLAVOUR `lite:` is messages without services.
function(kv739_generate out_sources dir flavour)
  set(sources)
  set(services TRUE)
  if(flavour STREQUAL "lite:")
    set(services FALSE)
  endif()
  foreach(proto ${ARGN})
    string(REPLACE ".proto" "" stem ${proto})
    set(generated ${dir}/${stem}.pb.cc ${dir}/${stem}.pb.h)
    set(for_services)
    if(services)
      list(APPEND generated ${dir}/${stem}.grpc.pb.cc ${dir}/${stem}.grpc.pb.h)
      set(for_services --grpc_out=${dir} --plugin=protoc-gen-grpc=${GRPC_PLUGIN})
    endif()
    add_custom_command(OUTPUT ${generated}
      COMMAND ${CMAKE_COMMAND} -E make_directory ${dir}
      COMMAND ${KV739_PACKAGES_LAUNCHER} $<TARGET_FILE:protobuf::protoc>
              -I ${CMAKE_CURRENT_SOURCE_DIR} --cpp_out=${flavour}${dir} ${for_services}
              ${CMAKE_CURRENT_SOURCE_DIR}/${proto}
      DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${proto} VERBATIM)
    list(APPEND sources ${generated})
  endforeach()
  set(${out_sources} ${sources} PARENT_SCOPE)
endfunction()

# kv739_generated_library(name sources...): the services are compiled together,
# because most of the compiler's time goes into headers, and so are messages of
# the lite runtime. Those of the full one have names in common.
function(kv739_generated_library name)
  add_library(${name} STATIC ${ARGN})
  set(together ${ARGN})
  list(FILTER together INCLUDE REGEX "\\.grpc\\.pb\\.cc$|/lite/.*\\.pb\\.cc$")
  set_source_files_properties(${together} PROPERTIES HEADER_FILE_ONLY ON)
  kv739_write_unit(unit ${name} ${CMAKE_CURRENT_BINARY_DIR} ${together})
  target_sources(${name} PRIVATE ${unit})
  set_property(GLOBAL APPEND PROPERTY KV739_TARGETS ${name})
endfunction()

set(lite ${CMAKE_CURRENT_BINARY_DIR}/lite)
kv739_generate(lite_sources ${lite} "lite:" ${PUBLIC_PROTOS})
kv739_generated_library(kv739_proto_lite ${lite_sources})
kv739_seldom(kv739_proto_lite ONCE)  # keys travel in frames
set_target_properties(kv739_proto_lite PROPERTIES CXX_VISIBILITY_PRESET hidden
  VISIBILITY_INLINES_HIDDEN ON)
target_include_directories(kv739_proto_lite SYSTEM PUBLIC ${lite})
target_link_libraries(kv739_proto_lite PUBLIC gRPC::grpc++ protobuf::libprotobuf-lite)

# For clients and servers: gRPC with a clock that is set, and with our TLS.
kv739_library(kv739_grpc_clock grpc_channel.cc grpc_clock.cc grpc_tls.cc)
kv739_unity(kv739_grpc_clock)
set_target_properties(kv739_grpc_clock PROPERTIES CXX_VISIBILITY_PRESET hidden
  VISIBILITY_INLINES_HIDDEN ON)
target_link_libraries(kv739_grpc_clock PUBLIC kv739_common gRPC::grpc++)
if(KV739_CLIENT_ONLY)
  return()
endif()

set(full ${CMAKE_CURRENT_BINARY_DIR}/full)
kv739_generate(full_sources ${full} "" ${PUBLIC_PROTOS} ${SERVER_PROTOS})
kv739_generated_library(kv739_proto ${full_sources})
# Only the messages of keys and of Raft are on the way of a request. Maps and the
# status grow with the number of groups.
kv739_seldom(kv739_proto ONCE)
kv739_no_exceptions(kv739_proto)
set_source_files_properties(${full}/kv739/v1/kv.pb.cc ${full}/kv739/v1/cluster.pb.cc
  ${full}/raft/v1/raft.pb.cc PROPERTIES COMPILE_OPTIONS $<$<CONFIG:RelWithDebInfo>:-O2>)
target_include_directories(kv739_proto SYSTEM PUBLIC ${full})
target_link_libraries(kv739_proto PUBLIC gRPC::grpc++ protobuf::libprotobuf)

# The sources without compiling them, for programs that read sources.
add_custom_target(kv739_generated DEPENDS ${full_sources} ${lite_sources})
