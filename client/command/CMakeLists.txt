# The kv739 command. Data goes through lib739kv, the rest through gRPC and the full protobuf
# runtime. It also uses the library's C++ side, so each program links kv739_api and
# kv739_client_full. cmake/StaticCommand.cmake says how gRPC is linked.
set(etcd_dir ${CMAKE_CURRENT_BINARY_DIR}/etcd)
set(etcd_generated ${etcd_dir}/etcd.pb.cc ${etcd_dir}/etcd.grpc.pb.cc)
add_custom_command(OUTPUT ${etcd_generated}
  COMMAND ${CMAKE_COMMAND} -E make_directory ${etcd_dir}
  COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR}/bench --cpp_out=${etcd_dir}
          --grpc_out=${etcd_dir} --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>
          ${CMAKE_CURRENT_SOURCE_DIR}/bench/etcd.proto
  DEPENDS bench/etcd.proto VERBATIM)
add_custom_target(kv739_etcd_generated DEPENDS ${etcd_generated})
kv739_generated_library(kv739_etcd_proto ${etcd_generated})  # for `kv739 bench --target etcd`
kv739_seldom(kv739_etcd_proto ONCE)
set_source_files_properties(${etcd_dir}/etcd.pb.cc  # as our own
  PROPERTIES COMPILE_OPTIONS $<$<CONFIG:RelWithDebInfo>:-O2>)
target_include_directories(kv739_etcd_proto SYSTEM PUBLIC ${etcd_dir})
target_link_libraries(kv739_etcd_proto PUBLIC gRPC::grpc++ protobuf::libprotobuf)

# The part of `kv739 bench` that runs for each operation.
file(GLOB load_sources CONFIGURE_DEPENDS bench/*.cc)
list(FILTER load_sources EXCLUDE REGEX "/bench(_index|_options|_report|_verdict)?\\.cc$")
kv739_library(kv739_load ${load_sources})
kv739_unity(kv739_load)
kv739_no_exceptions(kv739_load)
target_link_libraries(kv739_load PUBLIC kv739_admin kv739_etcd_proto)

# `kv739 scan`, `export` and `import` loop over keys, so they are optimized in every
# build. kv739_records is their file formats, which need no cluster.
file(GLOB bulk_sources CONFIGURE_DEPENDS keys/listing.cc transfer/exporter.cc
  transfer/importer.cc transfer/bulk_writer.cc)
file(GLOB record_sources CONFIGURE_DEPENDS transfer/*.cc)
file(GLOB transfer_commands CONFIGURE_DEPENDS transfer/export.cc transfer/import.cc)
list(REMOVE_ITEM record_sources ${bulk_sources} ${transfer_commands})
kv739_library(kv739_records ${record_sources})
kv739_unity(kv739_records)
target_link_libraries(kv739_records PUBLIC kv739_text kv739_collection absl::status absl::statusor
  nlohmann_json::nlohmann_json)
file(GLOB redis_sources CONFIGURE_DEPENDS transfer/redis/*.cc)
kv739_library(kv739_redis_source ${redis_sources})
kv739_unity(kv739_redis_source)
target_link_libraries(kv739_redis_source PUBLIC kv739_records kv739_common absl::time
  PRIVATE PkgConfig::HIREDIS)
kv739_library(kv739_bulk ${bulk_sources})
kv739_unity(kv739_bulk MERGE ALL)
target_link_libraries(kv739_bulk PUBLIC kv739_command kv739_records kv739_redis_source)

file(GLOB sources CONFIGURE_DEPENDS *.cc */*.cc)
list(REMOVE_ITEM sources ${load_sources} ${bulk_sources} ${record_sources})
list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
kv739_library(kv739_command ${sources})
kv739_unity(kv739_command UNITS "recover,demo"
  MERGE command base keys cluster security coordination transfer backup bench report)
kv739_seldom(kv739_command ONCE)
target_link_libraries(kv739_command PUBLIC kv739_admin_report kv739_load kv739_common kv739_version
  kv739_bulk kv739_recovery
  absl::synchronization absl::time CLI11::CLI11 nlohmann_json::nlohmann_json OpenSSL::Crypto PkgConfig::LIBEDIT)

add_executable(kv739 main.cc)
kv739_warnings(kv739)
target_link_libraries(kv739 PRIVATE kv739_command kv739_api kv739_client_full)
if(KV739_PACKAGE)
  set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME kv739)
  set(zsh vendor-completions)
else()
  set(zsh site-functions)
endif()
install(TARGETS kv739)
install(FILES completion/kv739.bash RENAME kv739
  DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
install(FILES completion/_kv739 DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/${zsh})
install(FILES completion/kv739.fish
  DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d)
