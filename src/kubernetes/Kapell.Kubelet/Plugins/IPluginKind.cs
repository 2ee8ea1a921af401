using Kapell.Kubelet.Plugins.Registration;

namespace Kapell.Kubelet.Plugins;

/// <summary>Handles the registration of one plugin type: CSI drivers, DRA drivers or device plugins.</summary>
internal interface IPluginKind
{
    /// <summary>The plugin type as reported in GetInfo, such as <c>CSIPlugin</c>.</summary>
    string Type { get; }

    /// <exception cref="PluginRefusedException">The plugin is rejected; it is notified of the reason.</exception>
    /// <exception cref="Grpc.Core.RpcException">The plugin does not respond; registration is retried.</exception>
    Task AddAsync(PluginInfo info, string endpoint, CancellationToken cancellation);

    void Remove(string name);

    /// <summary>Called after each scan of the registration folder, to update the API objects that describe these plugins.</summary>
    /// <param name="changed">True if plugins of this type were added or removed.</param>
    Task SettleAsync(bool changed, CancellationToken cancellation);
}

/// <summary>The kubelet rejects a plugin's registration.</summary>
internal sealed class PluginRefusedException(string message) : Exception(message);
