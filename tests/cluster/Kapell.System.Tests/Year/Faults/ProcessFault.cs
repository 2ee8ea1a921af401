using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>Kills or freezes a process. Kapell must revive its own daemons; its main process and the database are thawed.</summary>
internal sealed class ProcessFault(string verb, string process, string machine) : Step($"{verb} {process} {machine}", machine)
{
    /// <summary>The command that prints each process's IDs. A machine sees only its own processes.</summary>
    private static readonly Dictionary<string, string> Finders = new()
    {
        ["kapell"] = "head -1 /var/lib/kapell/kapell.pid",
        ["containerd"] = "pgrep -x containerd",
        ["dns-standby"] = "head -1 /var/lib/kapell/dns/standby.pid",
        ["traffic"] = "pgrep -u 65521",
        ["postgres"] = "pgrep -x postgres",
    };

    public static IEnumerable<Step> Kills(Shape shape) => Choices("kill", shape);

    public static IEnumerable<Step> Freezes(Shape shape) => Choices("freeze", shape);

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster[machine].AttemptAsync($"kill -{(verb == "kill" ? "KILL" : "STOP")} $({Finders[process]})");
        await meanwhile();
        if (verb == "freeze" && process is "kapell" or "postgres")
        {
            await cluster[machine].AttemptAsync($"kill -CONT $({Finders[process]})");
        }
    }

    private static IEnumerable<Step> Choices(string verb, Shape shape) =>
    [
        .. shape.Machines.Select(machine => new ProcessFault(verb, "kapell", machine)),
        .. shape.Machines.Select(machine => new ProcessFault(verb, "containerd", machine)),
        .. shape.Machines.Select(machine => new ProcessFault(verb, "dns-standby", machine)),
        .. shape.Servers.Select(server => new ProcessFault(verb, "traffic", server)),
        new ProcessFault(verb, "postgres", Shape.DatabaseWorker),
    ];
}
