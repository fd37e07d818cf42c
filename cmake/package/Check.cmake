# CPack runs this before it packs the files: no package is made of binaries that are
# not optimized and hardened.
file(GLOB_RECURSE staged ${CPACK_TEMPORARY_INSTALL_DIRECTORY}/*)
set(binaries)
foreach(file ${staged})
  if(NOT IS_SYMLINK ${file})
    file(READ ${file} magic LIMIT 4 HEX)
    if(magic STREQUAL 7f454c46)  # ELF
      list(APPEND binaries ${file})
    endif()
  endif()
endforeach()
if(NOT binaries)
  message(FATAL_ERROR "there are no binaries to check in ${CPACK_TEMPORARY_INSTALL_DIRECTORY}")
endif()
execute_process(COMMAND ${CPACK_KV739_PRODUCTION_CHECK} ${binaries} COMMAND_ERROR_IS_FATAL ANY)
