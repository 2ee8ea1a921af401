using System.Diagnostics;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Kubernetes;

/// <summary>Measures the time from the end of a push until the new code answers through the ingress.</summary>
internal static class PushCommand
{
    private static readonly TimeSpan RoundMax = TimeSpan.FromMinutes(5), Pause = TimeSpan.FromMilliseconds(20);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench push", "Changes, pushes and rolls out the application of docs/cluster/developing.md.");
        FlagValue<string> kubeconfig = flags.String("kubeconfig", "", "kubeconfig of that cluster");
        FlagValue<string> project = flags.String("project", "", "a copy of examples/hello, whose greeting each round changes");
        FlagValue<string> url = flags.String("url", "http://127.0.0.1:8080", "the ingress");
        FlagValue<int> rounds = flags.Int("rounds", 5, "number of rounds");
        flags.Examples.Add("Kapell.Bench push --kubeconfig ~/.kube/config --project ~/hello");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (kubeconfig.Value.Length == 0 || project.Value.Length == 0)
        {
            throw new FlagException("--kubeconfig and --project are needed");
        }

        using KubeClient client = new(Kubeconfig.LoadRestConfig(kubeconfig.Value), TimeProvider.System);
        using HttpClient http = new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri(url.Value) };
        ObjectKey hello = new("default", "hello");
        KubeObject deployed = await client.GetAsync(Resources.Deployments, hello, cancellation);
        string image = deployed.Spec.Get("template").Get("spec").Items("containers").First().Text("image");
        output.WriteLine("| Build and push, s | Until the first new answer, s |\n| --- | --- |");
        for (int round = 0; round < rounds.Value; round++)
        {
            string tag = Guid.NewGuid().ToString("n");
            Stopwatch watch = Stopwatch.StartNew();
            await PushAsync(project.Value, tag, cancellation).WaitAsync(RoundMax, cancellation);
            TimeSpan pushed = watch.Elapsed;
            JsonObject container = new() { ["name"] = "hello", ["image"] = $"{image[..image.LastIndexOf(':')]}:{tag}" };
            JsonObject template = new() { ["spec"] = new JsonObject { ["containers"] = new JsonArray(container) } };
            await client.PatchAsync(Resources.Deployments, hello, PatchKind.Merge,
                new JsonObject { ["spec"] = new JsonObject { ["template"] = template } }, cancellation);
            await AnswerAsync(http, tag, cancellation).WaitAsync(RoundMax, cancellation);
            output.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"| {pushed.TotalSeconds:0.0} | {(watch.Elapsed - pushed).TotalSeconds:0.00} |"));
        }

        return 0;
    }

    private static async Task PushAsync(string project, string tag, CancellationToken cancellation)
    {
        const string Script = """
            sed -i "s/WriteAsync(\"[^\"]*\"/WriteAsync(\"$0\"/" Program.cs && dotnet publish /t:PublishContainer -v q -p:ContainerImageTag=$0 >&2
            """;
        using Process publish = Process.Start(new ProcessStartInfo("sh", ["-c", Script, tag]) { WorkingDirectory = project })!;
        await publish.WaitForExitAsync(cancellation);
        if (publish.ExitCode != 0)
        {
            throw new IOException($"dotnet publish ended with {publish.ExitCode}");
        }
    }

    private static async Task AnswerAsync(HttpClient http, string expected, CancellationToken cancellation)
    {
        while (true)
        {
            using HttpResponseMessage response = await http.GetAsync(http.BaseAddress, cancellation);
            if (await response.Content.ReadAsStringAsync(cancellation) == expected)
            {
                return;
            }

            await Task.Delay(Pause, cancellation);
        }
    }
}
