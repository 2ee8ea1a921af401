using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Controllers;
using Kapell.Controllers.Running;
using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Configuration;
using Kapell.Scheduler.Framework;

namespace Kapell.Control.Tests.Scripts;

/// <summary>The script commands for controllers and the scheduler.</summary>
internal sealed class ControlPlaneCommands(Stage stage, ObjectCommands objects)
{
    private const string Configuration =
        "{apiVersion: kubescheduler.config.k8s.io/v1, kind: KubeSchedulerConfiguration, leaderElection: {leaderElect: false}}";

    public void Register()
    {
        // start COMPONENT [ARGUMENTS], or start CONTROLLER... [FLAG...] with the names and flags of the controller manager.
        stage.Commands["start"] = line =>
        {
            (string word, string tail) = Flow.Split(stage.Notation.Read(line));
            stage.Start(stopping => stage.Components.TryGetValue(word, out Func<string, CancellationToken, Task>? run) ? run(tail, stopping)
                : ControllersAsync(stage.Notation.Read(line).Split(' '), stopping));
        };
        stage.Commands["stop"] = _ => stage.Stop();
        stage.Commands["judge"] = Judge;
        stage.Components["scheduler"] = SchedulerAsync;
    }

    private async Task ControllersAsync(string[] words, CancellationToken stopping)
    {
        ControllerManagerFlags flags = new();
        flags.Set.Parse([.. words.Where(static w => w.StartsWith('-'))]);
        using ControllerClients clients = new(Stage.Config, flags.ServiceAccountCredentials.Value, stage.Time, stage.Journal,
            _ => stage.Tap);
        InformerFactory informers = new(clients.Root("shared-informers"), stage.Time, new Prng(2), stage.Journal);
        ControllerContext context = new(flags.Options(), clients, informers, stage.Time, new Prng(3), stage.Journal);
        (string Name, IController? Controller)[] controllers =
            [.. ControllerRegistry.All.Where(c => ControllerRegistry.IsEnabled(words, c.Name, c.Alias))
                .Select(c => (c.Name, c.Create(context)))];
        Assert.NotEmpty(controllers);
        await clients.PrepareAsync(stopping);
        await Task.WhenAll(
        [
            .. controllers.Select(c =>
                ControllerManagerCommand.KeepRunningAsync(c.Name, c.Controller!, stage.Time, stage.Journal.CreateLogger("script"),
                    stopping)),
            .. context.Recorders.Select(r => r.RunAsync(stopping)), informers.RunAsync(stopping), clients.RunAsync(stopping),
        ]);
    }

    /// <summary>Runs a scheduler.</summary>
    /// <param name="configuration">YAML that is merged into a KubeSchedulerConfiguration.</param>
    private async Task SchedulerAsync(string configuration, CancellationToken stopping)
    {
        SchedulerSettings settings = SchedulerFile.Parse(JsonBytes.Of(Flow.Merge(Flow.Read(Configuration), Flow.Read(configuration))));
        using KubeClient client = stage.ClientFor("scheduler");
        await SchedulerCommand.RunAsync(client, settings, null, new Prng(1), stage.Time, stage.Journal, TextWriter.Null, stopping);
    }

    /// <summary><c>judge POD</c> prints the result of the default profile's plugins for each node.</summary>
    private void Judge(string text)
    {
        JsonObject pod = objects.Describe("pods/new", stage.Notation.Read(text));
        KubeObject filled = stage.Cluster.Ask("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod.ToJsonString()).Taken();
        IReadOnlyList<NodeVerdict> verdicts = stage.Cluster.Ask(
            () => PlacementReport.OfAsync(stage.Cluster.Client, filled, stage.Time, CancellationToken.None));
        stage.Print(string.Join('\n', verdicts.GroupBy(
            static v => v.IsFit ? string.Join(' ', v.Scores.Select(static s => $"{s.Plugin}={s.Points}"))
                : $"{v.Filter}: {string.Join(", ", v.Reasons)}", static v => v.Node).Select(static g => $"{string.Join(',', g)} {g.Key}")));
    }
}
