# kv739-backup, which `kv739 backup` and `kv739 restore` run. Only it links libcurl.
file(GLOB program_sources CONFIGURE_DEPENDS *.cc)
add_executable(kv739-backup ${program_sources})
kv739_warnings(kv739-backup)
kv739_unity(kv739-backup)
target_link_libraries(kv739-backup PRIVATE kv739_command kv739_api kv739_client_full kv739_backup
  kv739_backup_storages)

# kv739 looks for it beside itself, and then where it is installed.
set(libexec ${CMAKE_INSTALL_FULL_LIBEXECDIR}/kv739)
file(RELATIVE_PATH to_libexec ${CMAKE_INSTALL_FULL_BINDIR} ${libexec})
target_compile_definitions(kv739_command PRIVATE KV739_BIN_TO_LIBEXEC="${to_libexec}")
set_target_properties(kv739-backup PROPERTIES RUNTIME_OUTPUT_DIRECTORY $<TARGET_FILE_DIR:kv739>)
if(KV739_PACKAGE)
  set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME kv739)
endif()
install(TARGETS kv739-backup DESTINATION ${CMAKE_INSTALL_LIBEXECDIR}/kv739)
install(FILES ${PROJECT_SOURCE_DIR}/config/backup.env ${PROJECT_SOURCE_DIR}/config/standby.env
  DESTINATION ${CMAKE_INSTALL_DATADIR}/kv739)
