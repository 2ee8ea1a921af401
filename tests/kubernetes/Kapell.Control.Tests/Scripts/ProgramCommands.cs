using System.Collections;
using System.Reflection;
using System.Text.Json.Nodes;
using Kapell.Controllers;
using Kapell.Kubelet;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Simulation.Fleet;
using Kapell.Scheduler;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The script commands that run a component from its command line, with a kubeconfig and real sockets.</summary>
internal sealed class ProgramCommands(Stage stage, NodeCommands node)
{
    private readonly Dictionary<string, JsonObject> _first = []; // the first options printed for each program

    public void Register()
    {
        // program NAME FLAG...: runs a program that exits by itself.
        stage.Commands["program"] = line => stage.Print(stage.Await(() => RunAsync(stage.Notation.Read(line), CancellationToken.None)));

        // start program NAME FLAG...: runs a program until the command `stop`.
        stage.Components["program"] = async (line, stopping) => stage.Print(await RunAsync(line, stopping));

        // until log PATTERN waits for a log line; until PATH PATTERN waits for a matching response of the API server.
        stage.Commands["until"] = line =>
        {
            (string path, string pattern) = Flow.Split(line);
            stage.Until(() => path == "log" ? stage.Journal.HasLogged(pattern) : Flow.Fits(pattern, stage.Cluster.Ask("GET", path).Text));
        };
        stage.Commands["options"] = Options;
    }

    private async Task<string> RunAsync(string line, CancellationToken stopping)
    {
        using StringWriter output = new() { NewLine = "\n" };
        string[] words = line.Split(' '), args = words[1..];
        int code = await (words[0] switch
        {
            "kubelet" => KubeletCommand.RunAsync(args, node.Node, stage.Time, 1, stage.Journal, output, stopping),
            "scheduler" => SchedulerCommand.RunAsync(args, stage.Time, 1, stage.Journal, output, stopping),
            "local-path" => LocalPathCommand.RunAsync(args, stage.Time, 1, stage.Journal, output, stopping),
            "simulated-nodes" => SimulatedNodesCommand.RunAsync(args, stage.Time, 1, stage.Journal, output, stopping),
            "lone-node" => LoneNode.RunAsync(args, node.Node.Rules, stage.Time, 1, stage.Journal, output, stopping),
            _ => ControllerManagerCommand.RunAsync(args, stage.Time, 1, stage.Journal, output, stopping),
        });
        return $"exit {code} {output}";
    }

    /// <summary>
    /// <c>options NAME FLAG...</c> prints the parsed options: all of them the first time, and later only the differences.
    /// </summary>
    private void Options(string line)
    {
        string[] words = stage.Notation.Read(line).Split(' ');
        ControllerManagerFlags controllers = new();
        controllers.Set.Parse(words[0] == "controller-manager" ? words[1..] : []);
        JsonObject options = Describe(words[0] switch
        {
            "kubelet" => new KubeletFlags().Parse(words[1..]),
            "scheduler" => new SchedulerFlags().Parse(words[1..]),
            _ => controllers.Options(),
        })!.AsObject();
        stage.Print(Flow.Write(_first.TryAdd(words[0], options) ? options : Flow.Difference(_first[words[0]], options)));
    }

    private static JsonNode? Describe(object? value) => value switch
    {
        null => null,
        Delegate => "set",
        string text => text,
        IEnumerable items => new JsonArray([.. items.Cast<object>().Select(Describe)]),
        _ when value.GetType().Namespace!.StartsWith("Kapell", StringComparison.Ordinal) && value is not Enum => new JsonObject(
            value.GetType().GetProperties(BindingFlags.Instance | BindingFlags.Public).Where(static p => p.CanWrite)
                .Select(p => KeyValuePair.Create(p.Name, Describe(p.GetValue(value))))),
        _ => value.ToString(),
    };
}
