using System.Text.Json;
using k8s;
using k8s.Models;

/// <summary>The operator under test: creates a Job for each Greeting.</summary>
public sealed class GreetingOperator(IKubernetes client)
{
    public async Task RunAsync(CancellationToken stopping)
    {
        while (!stopping.IsCancellationRequested)
        {
            JsonElement list = (JsonElement)await client.CustomObjects.ListClusterCustomObjectAsync("example.com", "v1", "greetings", cancellationToken: stopping);
            foreach (JsonElement greeting in list.GetProperty("items").EnumerateArray())
            {
                await EnsureJobAsync(greeting, stopping);
            }

            await Task.Delay(100, stopping);
        }
    }

    private async Task EnsureJobAsync(JsonElement greeting, CancellationToken stopping)
    {
        JsonElement metadata = greeting.GetProperty("metadata");
        string name = metadata.GetProperty("name").GetString()!, space = metadata.GetProperty("namespace").GetString()!;
        V1JobList there = await client.BatchV1.ListNamespacedJobAsync(space, fieldSelector: "metadata.name=" + name, cancellationToken: stopping);
        if (there.Items.Count > 0)
        {
            return;
        }

        V1Container container = new() { Name = "greet", Image = "greeter", Args = [greeting.GetProperty("spec").GetProperty("to").GetString()] };
        V1OwnerReference owner = new() { ApiVersion = "example.com/v1", Kind = "Greeting", Name = name, Uid = metadata.GetProperty("uid").GetString() };
        await client.BatchV1.CreateNamespacedJobAsync(new V1Job
        {
            Metadata = new V1ObjectMeta { Name = name, OwnerReferences = [owner] },
            Spec = new V1JobSpec { BackoffLimit = 0, Template = new V1PodTemplateSpec { Spec = new V1PodSpec { RestartPolicy = "Never", Containers = [container] } } },
        }, space, cancellationToken: stopping);
    }
}
