using System.Text.Json;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Story.Asking;

namespace Kapell.Cli.Why;

/// <summary>Shared code of the commands that query a cluster: connecting, and error messages.</summary>
internal static class ClusterQuestion
{
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(10);

    /// <summary>Splits KIND/NAME.</summary>
    /// <param name="usualKind">The default kind for a bare NAME; null to refuse a bare name.</param>
    public static (string Kind, string Name) Split(string named, string? usualKind) => named.Split('/') switch
    {
        [{ Length: > 0 } name] when usualKind is not null => (usualKind, name),
        [{ Length: > 0 } kind, { Length: > 0 } name] => (kind, name),
        _ => throw new FlagException($"\"{named}\" is not KIND/NAME, such as deployment/web"),
    };

    public static async Task<KnownKind> KindAsync(KubeClient client, string word, CancellationToken stopping) =>
        await KnownKind.FindAsync(client, word, stopping)
            ?? throw new FlagException($"the cluster has no kind \"{word}\"; kubectl api-resources lists its kinds");

    /// <param name="agent">The user agent of the requests.</param>
    /// <param name="notFound">The next step to suggest if the object does not exist.</param>
    public static async Task AskAsync(ClusterFlags cluster, string agent, string notFound, TimeProvider time, Func<KubeClient, Task> ask)
    {
        (string file, string context) = cluster.Choose();
        string server = "";
        try
        {
            RestConfig config = ClusterFlags.Load(file, context).WithUserAgent(agent) with { Timeout = AnswersWithin };
            server = config.Server.GetLeftPart(UriPartial.Authority);
            if (config is { Authorities.Count: > 0, Proxy: null })
            {
                SystemRoots.Skip();
            }

            using KubeClient client = new(config, time);
            await ask(client);
        }
        catch (StatusException e)
        {
            string next = e switch
            {
                { IsNotFound: true } => notFound,
                { IsAlreadyExists: true } => "choose another name",
                { Code: 403 } when e.Message.Contains(" cannot ", StringComparison.Ordinal) =>
                    "ask for that right; kubectl auth can-i --list shows the kubeconfig's rights",
                { Code: 403 or 422 } => "change what the message names, then the same command again",
                _ => "check the kubeconfig's rights and that the cluster is up: kapell status",
            };
            throw new UpException(e.Message, next);
        }
        catch (KubeconfigException e)
        {
            throw new UpException(e.Message, "say --kubeconfig FILE, or one of kubectl config get-contexts with --context");
        }
        catch (UnauthorizedAccessException)
        {
            throw new UpException($"{file} is not readable for this user",
                "run it as the user who started the cluster, or say --kubeconfig FILE");
        }
        catch (Exception e) when (e is HttpRequestException or TimeoutException or IOException or JsonException)
        {
            throw new UpException($"no API server of this cluster answers at {server}: {e.GetBaseException().Message}",
                $"is the cluster up (kapell status), and {file} its kubeconfig?");
        }
    }
}
