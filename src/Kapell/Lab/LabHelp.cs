namespace Kapell.Cli.Lab;

/// <summary>The text of <c>kapell lab --help</c>.</summary>
internal static class LabHelp
{
    public const string Page = """
        Several machines on this one, and everything that can happen to them.

        Usage:
          kapell lab COMMAND [--name LAB]

        A lab:
          up --members 5        a store alone: members a to e, as processes of yours; needs no root
          up --nodes 2          a cluster: a server and two more machines (Linux, root); --memory 512M limits each
          status                the leader, how many members may still fail, and the injected faults; --output json
          exec NAME COMMAND     run a command on a machine: kapell lab exec a etcdctl put x 1
          env                   variables for clients outside: eval "$(kapell lab env)"
          down                  end it; nothing is left

        What can happen to a machine:
          kill NAME             the power fails; start NAME: it is back with the data that it had
          freeze NAME           it is suspended, but keeps its connections; wake NAME: it resumes
          cut NAME,NAME         these reach each other, but no other machine. --one-way: they hear the others, which do not hear them
          delay NAME 50ms       adds latency to all traffic from and to it
          wipe NAME             the disk of a killed machine is replaced by an empty one
          readdress NAME        it gets another address
          clock NAME +1h        move the wall clock that Kapell reads there; timers and other programs keep the true time
          fill NAME             the disk of a cluster's machine is full
          heal                  ends cuts and delays, sets clocks right and frees disks
        Clients reach every machine at any time.

        Example: two of five are cut off. They refuse writes, the others accept them, and after the cut all have the same value.
          kapell lab up --members 5
          kapell lab cut a,b
          kapell lab exec a etcdctl put x 1
          kapell lab exec c etcdctl put x 2
          kapell lab heal
          kapell lab exec a etcdctl get x

        """;
}
