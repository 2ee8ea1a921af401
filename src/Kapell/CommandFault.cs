using System.Net.Sockets;
using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cli;

/// <summary>Formats the error message of a failed command: the reason and the next step.</summary>
internal static class CommandFault
{
    private const string IsItUp = "kapell status shows whether the cluster is up";

    /// <returns>Null for an unexpected error.</returns>
    public static ProblemException? Explain(Exception e, string command) => e switch
    {
        ProblemException problem => problem,
        FlagException flag => new(e.Message + (flag.Meant is null ? "" : $"; did you mean {flag.Meant}?"), $"kapell {command} --help"),
        DirectoryNotFoundException => new(e.Message, "create the folder, or mount its disk; no part of its path may be a file"),
        InvalidDataException => new(e.Message, "if the file is damaged, use another copy"),
        IOException => new(e.Message, "is the disk full (see df and df -i), or does the folder belong to another user?"),
        UnauthorizedAccessException => new(e.Message, "run it as the user who started the cluster, or with sudo"),
        KubeconfigException => new(e.Message, "name another file with --kubeconfig or KUBECONFIG"),
        StatusException or TimeoutException => new(e.Message, IsItUp),
        HttpRequestException or SocketException => new($"the cluster does not answer: {e.GetBaseException().Message}", IsItUp),
        OperationCanceledException => new("a request was not answered in time", $"the same command again; {IsItUp}"),
        JsonException => new($"what was read is not valid JSON: {e.Message}", IsItUp),
        _ => null,
    };
}
