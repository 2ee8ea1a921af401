using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Bench.Scheduling;

/// <summary>Generates a workload's background activity while the measured pods are being scheduled.</summary>
internal sealed class BackgroundLoad(KubeClient client, Disturbance kind)
{
    private const string Churned = "churned";
    private static readonly PodShape Hopeless = new(Cpu: "9", Spec: """{"priority":10}""");

    public async Task RunAsync(CancellationToken over)
    {
        (int pauseMilliseconds, Func<int, Task> step) = kind switch
        {
            Disturbance.HopelessPods => (200, CreateHopelessAsync),
            Disturbance.Churn => (1000, ChurnAsync),
            Disturbance.Deletions => (20, DeleteAsync),
            _ => (Timeout.Infinite, (Func<int, Task>)(static _ => Task.CompletedTask)),
        };
        try
        {
            for (int i = 0; ; i++)
            {
                await step(i);
                await Task.Delay(pauseMilliseconds, over);
            }
        }
        catch (OperationCanceledException) when (over.IsCancellationRequested)
        {
            // The run is over: all measured pods are bound.
        }
    }

    private Task CreateHopelessAsync(int number) => CreatePodAsync("hopeless-" + number.ToString(CultureInfo.InvariantCulture));

    private async Task ChurnAsync(int number)
    {
        if (number % 2 == 1)
        {
            await client.DeleteAsync(Resources.Nodes, new ObjectKey("", Churned), DeleteOptions.None, CancellationToken.None);
            await client.DeleteAsync(Resources.Pods, new ObjectKey(SchedulingRun.Before, Churned), DeleteOptions.None,
                CancellationToken.None);
            await client.DeleteAsync(Resources.Services, new ObjectKey(SchedulingRun.Before, Churned), DeleteOptions.None,
                CancellationToken.None);
            return;
        }

        JsonObject node = new NodeShape().Create(0);
        node["metadata"]!["name"] = Churned;
        await client.CreateAsync(Resources.Nodes, "", node, CancellationToken.None);
        await CreatePodAsync(Churned);
        await client.CreateAsync(Resources.Services, SchedulingRun.Before, new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Service", ["metadata"] = new JsonObject { ["name"] = Churned },
            ["spec"] = new JsonObject { ["selector"] = new JsonObject { ["app"] = "foo" },
                ["ports"] = new JsonArray(new JsonObject { ["port"] = 80 }) },
        }, CancellationToken.None);
    }

    private async Task DeleteAsync(int number)
    {
        try
        {
            ObjectKey key = new(SchedulingRun.Before, "group2-" + number.ToString(CultureInfo.InvariantCulture));
            await client.DeleteAsync(Resources.Pods, key, new DeleteOptions { GracePeriodSeconds = 0 }, CancellationToken.None);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // All pods of the group are deleted already.
        }
    }

    private Task CreatePodAsync(string name) =>
        client.CreateAsync(Resources.Pods, SchedulingRun.Before, Hopeless.Create(SchedulingRun.Before, name), CancellationToken.None);
}
