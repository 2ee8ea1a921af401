using System.Net.Sockets;
using System.Text.Json;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Lab;
using Kapell.Machinery;
using Kapell.Node.Runtime;

namespace Kapell.Cli;

/// <summary>Formats the error message of a failed command: the reason and the next step.</summary>
internal static class CommandFault
{
    private const string IsItUp = "kapell status shows whether the cluster is up";

    /// <param name="isVerbose">True if the caller also prints the stack trace.</param>
    public static string Explain(Exception e, bool isVerbose) => e switch
    {
        UpException or CommandFailedException or LabException => e.Message,
        DirectoryNotFoundException => $"{e.Message}\n  next: create the folder, or mount its disk; no part of its path may be a file",
        InvalidDataException => $"{e.Message}\n  next: if the file is damaged, use another copy",
        IOException => $"{e.Message}\n  next: is the disk full, or does the folder belong to another user?",
        UnauthorizedAccessException => $"{e.Message}\n  next: run it as the user who started the cluster, or with sudo",
        KubeconfigException => $"{e.Message}\n  next: name another file with --kubeconfig or KUBECONFIG",
        StatusException or TimeoutException => $"{e.Message}\n  next: {IsItUp}",
        HttpRequestException or SocketException => $"the cluster does not answer: {e.GetBaseException().Message}\n  next: {IsItUp}",
        OperationCanceledException => $"a request was not answered in time\n  next: the same command again; {IsItUp}",
        JsonException => $"what was read is not valid JSON: {e.Message}\n  next: {IsItUp}",
        _ => $"{e.GetBaseException().Message}{(isVerbose ? "" : "\n  next: the same command with --v=4 shows where it happened")}",
    };
}
