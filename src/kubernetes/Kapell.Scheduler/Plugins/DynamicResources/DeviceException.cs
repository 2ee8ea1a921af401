namespace Kapell.Scheduler.Plugins.DynamicResources;

/// <summary>A claim cannot be allocated, regardless of which devices are free. The message names the claim and the reason.</summary>
internal sealed class DeviceException(string message) : Exception(message);
