using Kapell.Base;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet;

/// <summary>The kubelet's log messages.</summary>
internal static partial class Log
{
    /// <summary>Formats an exception for the log: one line for an expected external failure, otherwise with its stack trace.</summary>
    public static string Text(Exception error) => error is Grpc.Core.RpcException ? error.Message : ExceptionText.Of(error);

    [LoggerMessage(1, LogLevel.Information, "{Namespace}/{Pod}: {Type} {Reason}: {Message}")]
    public static partial void PodEvent(ILogger log, string @namespace, string pod, string type, string reason, string message);

    [LoggerMessage(2, LogLevel.Information, "node: {Type} {Reason}: {Message}")]
    public static partial void NodeEvent(ILogger log, string type, string reason, string message);

    [LoggerMessage(3, LogLevel.Warning, "pod {Pod}: sync failed, retrying in {Seconds} s: {Error}")]
    public static partial void StepFailed(ILogger log, string pod, double seconds, string error);

    [LoggerMessage(4, LogLevel.Warning, "{Task} failed: {Error}")]
    public static partial void TaskFailed(ILogger log, string task, string error);

    [LoggerMessage(5, LogLevel.Information, "kubelet serves on {Address}:{Port} as node {Node}, runtime {Runtime} {Version}")]
    public static partial void Serving(ILogger log, string address, int port, string node, string runtime, string version);

    [LoggerMessage(6, LogLevel.Information,
        "pod {Namespace}/{Pod} ({Uid}) is unknown to the API server: stopping its orphaned containers")]
    public static partial void Orphan(ILogger log, string @namespace, string pod, string uid);

    [LoggerMessage(7, LogLevel.Debug, "status of {Pod}: {Status}")]
    public static partial void StatusSent(ILogger log, string pod, string status);

    [LoggerMessage(8, LogLevel.Information, "registered node {Node}")]
    public static partial void Registered(ILogger log, string node);

    [LoggerMessage(21, LogLevel.Information, "simulated nodes registered: {Count}")]
    public static partial void FleetReady(ILogger log, int count);

    [LoggerMessage(20, LogLevel.Warning, "{Fault}; requests with it are refused")]
    public static partial void CertificateRefused(ILogger log, string fault);

    [LoggerMessage(30, LogLevel.Information, "{Note}")]
    public static partial void Setting(ILogger log, string note);

    [LoggerMessage(31, LogLevel.Information, "{Kubeconfig} cannot be used ({Why}): requesting a certificate with {Bootstrap}")]
    public static partial void Bootstrapping(ILogger log, string kubeconfig, string why, string bootstrap);

    [LoggerMessage(32, LogLevel.Information, "{File} holds a new certificate, valid until {Until:u}")]
    public static partial void CertificateRenewed(ILogger log, string file, DateTime until);

    [LoggerMessage(33, LogLevel.Information, "removed the unused image {Image} ({Bytes} bytes)")]
    public static partial void ImageRemoved(ILogger log, string image, ulong bytes);

    [LoggerMessage(34, LogLevel.Warning, "the device plugin of {Resource} disconnected; its devices are marked unhealthy: {Why}")]
    public static partial void DevicePluginGone(ILogger log, string resource, string why);

    [LoggerMessage(39, LogLevel.Warning, "static pod manifest {Fault}")]
    public static partial void StaticPodFault(ILogger log, string fault);

    [LoggerMessage(40, LogLevel.Information, "Erased the files of the deleted volume {Volume}: {Reason}")]
    public static partial void VolumeErased(ILogger log, string volume, string reason);
}
