using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests.Hosting;

/// <summary>Reads objects with <c>kubectl get ARGUMENTS</c>, which must succeed.</summary>
internal static class KubectlObjects
{
    public static async Task<KubeObject[]> ObjectsAsync(this Shell shell, string arguments) =>
        Parse(await shell.RunAsync($"kubectl get {arguments} -ojson"));

    public static async Task<KubeObject> ObjectAsync(this Shell shell, string arguments) =>
        Assert.Single(await shell.ObjectsAsync(arguments));

    public static async Task<string[]> NamesAsync(this Shell shell, string arguments) =>
        [.. (await shell.ObjectsAsync(arguments)).Select(static found => found.Name)];

    public static Task UntilObjectsAsync(
        this Shell shell,
        string arguments,
        Func<KubeObject[], bool> holds,
        TimeSpan? within = null,
        [CallerArgumentExpression(nameof(holds))] string what = "") => Wait.ForAsync(
        () => shell.TryAsync($"kubectl get {arguments} -ojson"),
        outcome => outcome.ExitCode == 0 && holds(Parse(outcome.Output)),
        static outcome => outcome.ExitCode != 0 ? outcome.Errors
            : string.Join('\n', Parse(outcome.Output).Take(5).Select(static found => $"{found} {found.Status}")),
        within ?? (3 * Wait.Deadline),
        $"{arguments}: {what}");

    public static Task UntilNoneAsync(this Shell shell, string arguments, TimeSpan? within = null) =>
        shell.UntilObjectsAsync(arguments, static found => found is [], within);

    public static Task UntilReplicasAsync(this Shell shell, string workload, int ready, TimeSpan? within = null) =>
        shell.UntilObjectsAsync(workload, found => found[0].Status.Long("readyReplicas") == ready, within);

    private static KubeObject[] Parse(string json)
    {
        JsonElement root = JsonElement.Parse(json);
        return root.Text("kind") == "List" ? [.. root.Items("items").Select(KubeObject.From)] : [KubeObject.From(root)];
    }
}
