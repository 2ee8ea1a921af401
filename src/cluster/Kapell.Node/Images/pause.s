# The source of PauseProgram.CodeHex, for x86-64 Linux. PauseProgramTests assembles it, and compares the bytes.
.intel_syntax noprefix
    mov eax, 14             # rt_sigprocmask(SIG_SETMASK, all, NULL, 8)
    mov edi, 2
    lea rsi, [rip + all]
    xor edx, edx
    mov r10d, 8
    syscall
next:
    mov eax, 128            # rt_sigtimedwait(all, NULL, NULL, 8)
    lea rdi, [rip + all]
    xor esi, esi
    xor edx, edx
    mov r10d, 8
    syscall
    cmp eax, 17             # SIGCHLD
    je reap
    cmp eax, 15             # SIGTERM
    je done
    cmp eax, 2              # SIGINT
    je done
    jmp next
reap:
    mov eax, 61             # wait4(-1, NULL, WNOHANG, NULL), until no child has ended
    mov rdi, -1
    xor esi, esi
    mov edx, 1
    xor r10d, r10d
    syscall
    test eax, eax
    jg reap
    jmp next
done:
    mov eax, 60             # exit(0)
    xor edi, edi
    syscall
all:
    .quad -1                # the set of all signals
