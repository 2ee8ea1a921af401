using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell restore --only</c>: copies objects from a backup into the running cluster.</summary>
[SupportedOSPlatform("linux")]
internal static class RestoreObjectsCommand
{
    public static async Task<int> RunAsync(ClusterLayout layout, string file, DateTimeOffset? at, string only,
        TimeProvider time, TextWriter output, TextReader input)
    {
        string[] words = only.Split('/');
        if (words.Length > 3 || words.Any(static w => w.Length == 0))
        {
            throw new FlagException($"--only=\"{only}\": write NAMESPACE, NAMESPACE/KIND or NAMESPACE/KIND/NAME");
        }

        JsonNode facts = await InviteCommand.RunningAsync(layout, CancellationToken.None);
        string folder = Path.Combine(layout.DataDir, "restore-aside");
        FolderTree.Delete(folder); // left by an interrupted restore

        try
        {
            string phrase = Environment.GetEnvironmentVariable(RestoreCommand.PhraseVariable) is null ? BackupPhrase.Ensure(layout)
                : RestoreCommand.Phrase(output, input);
            await using AsideCluster aside =
                await AsideCluster.OpenAsync(folder, RestoreCommand.Chosen(file, phrase, at), phrase, at, time, CancellationToken.None);
            using KubeClient present = ServerDuties.Connect(layout, (int)facts["securePort"]!, time); // always in a server's ready file
            int made = await new ObjectRestore(aside.Client, present, output).RunAsync(words[0], words.ElementAtOrDefault(1) ?? "",
                words.ElementAtOrDefault(2) ?? "", CancellationToken.None);
            output.WriteLine($"{CountedNoun.Of(made, "object")} restored, as of {aside.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z");
            return 0;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            throw new UpException($"the backup has no namespace {words[0]}", "kapell backup list shows others");
        }
        catch (InvalidDataException e)
        {
            throw new UpException($"{file} cannot be read: {e.Message}",
                $"kapell backup list shows the backups and their times. For one of another cluster, or from before a server was removed, "
                    + $"put its phrase into {RestoreCommand.PhraseVariable}");
        }
    }
}
