using System.Text.Json.Nodes;
using Google.Protobuf;
using Kapell.Kubelet.Cri.V1;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Kubelet.Devices;

/// <summary>
/// Applies Container Device Interface (CDI) edits to containers: environment variables, device nodes and mounts. containerd 2 does this
/// itself. Older versions silently ignore CDI devices, so for those the kubelet reads the spec files.
/// </summary>
/// <remarks>Specification: cncf-tags/container-device-interface</remarks>
/// <param name="folders">The folders with CDI spec files.</param>
internal sealed class DeviceEdits(IReadOnlyList<string> folders)
{
    // The fields that Kapell reads. Other fields are not checked: the specification grows with each version.
    private static readonly SettingsShape Shape = SettingsShape.Of("""
        kind: string
        containerEdits: &edits
          env: [string]
          deviceNodes: [{path: string, hostPath: string, permissions: string}]
          mounts: [{hostPath: string, containerPath: string, options: [string]}]
        devices: [{name: scalar, containerEdits: *edits}]
        """);

    // CDI edits that the CRI cannot express: only the runtime can apply them.
    private static readonly string[] ForRuntimes = ["hooks", "intelRdt", "netDevices"];

    /// <param name="config">The container's configuration, which is edited in place.</param>
    /// <param name="ids">CDI device names, such as <c>example.com/gpu=gpu0</c>.</param>
    /// <param name="runtimeDoesIt">True if the runtime resolves CDI devices itself.</param>
    /// <exception cref="DeviceException">A device has no CDI spec, or needs an edit that only a newer runtime can apply.</exception>
    public void Apply(ContainerConfig config, IEnumerable<string> ids, bool runtimeDoesIt)
    {
        string[] all = [.. ids.Distinct()];
        if (runtimeDoesIt)
        {
            config.CDIDevices.AddRange(all.Select(static id => new CDIDevice { Name = id }));
            return;
        }

        if (all.Length == 0)
        {
            return;
        }

        Dictionary<string, JsonObject> known = Descriptions();
        HashSet<JsonObject> general = [];
        foreach (string id in all)
        {
            int equals = id.IndexOf('=', StringComparison.Ordinal);
            JsonObject? description = equals < 0 ? null : known.GetValueOrDefault(id);
            JsonObject device = description?.Array("devices")?.OfType<JsonObject>()
                .FirstOrDefault(d => d.Text("name") == id[(equals + 1)..])
                ?? throw new DeviceException($"unresolvable CDI device {id}: no file in {string.Join(" or ", folders)} describes it");
            if (general.Add(description!)) // not null: the device was found in this spec
            {
                Edit(config, description.Object("containerEdits"), id);
            }

            Edit(config, device.Object("containerEdits"), id);
        }
    }

    /// <summary>The CDI specs by device name. A later folder overrides an earlier one; unreadable files are skipped.</summary>
    private Dictionary<string, JsonObject> Descriptions()
    {
        Dictionary<string, JsonObject> found = new(StringComparer.Ordinal);
        foreach (string file in folders.Where(Directory.Exists)
            .SelectMany(static d => Directory.EnumerateFiles(d).Order(StringComparer.Ordinal))
            .Where(static f => Path.GetExtension(f) is ".json" or ".yaml" or ".yml"))
        {
            if (Read(file) is { } description)
            {
                foreach (JsonObject device in description.Array("devices")?.OfType<JsonObject>() ?? [])
                {
                    found[$"{description.Text("kind")}={device.Text("name")}"] = description;
                }
            }
        }

        return found;
    }

    private static JsonObject? Read(string file)
    {
        try
        {
            return SettingsDocument.Load(file, File.OpenRead).Read(Shape, warn: static _ => { });
        }
        catch (FormatException)
        {
            return null; // One bad file must not hide the devices of the others. A container that needs its devices fails.
        }
    }

    private static void Edit(ContainerConfig config, JsonObject? edits, string id)
    {
        if (ForRuntimes.FirstOrDefault(f => edits?[f] is JsonArray { Count: > 0 } or JsonObject { Count: > 0 }) is { } only)
        {
            throw new DeviceException($"CDI device {id} needs {only}, which this node's container runtime cannot do; containerd 2 can");
        }

        foreach (string variable in edits.Array("env")?.Select(static v => v.AsText()).OfType<string>() ?? [])
        {
            string[] parts = variable.Split('=', 2);
            if (config.Envs.FirstOrDefault(e => e.Key == parts[0]) is { } there)
            {
                config.Envs.Remove(there);
            }

            config.Envs.Add(new KeyValue { Key = parts[0], Value = ByteString.CopyFromUtf8(parts.Length > 1 ? parts[1] : "") });
        }

        foreach (JsonObject node in edits.Array("deviceNodes")?.OfType<JsonObject>() ?? [])
        {
            string path = node.Text("path"), host = node.Text("hostPath"), may = node.Text("permissions");
            config.Devices.Add(new Cri.V1.Device { ContainerPath = path, HostPath = host.Length > 0 ? host : path,
                Permissions = may.Length > 0 ? may : "rwm" });
        }

        foreach (JsonObject mount in edits.Array("mounts")?.OfType<JsonObject>() ?? [])
        {
            config.Mounts.Add(new Mount
            {
                ContainerPath = mount.Text("containerPath"), HostPath = mount.Text("hostPath"),
                Readonly = mount.Array("options")?.Any(static o => o.AsText() == "ro") == true,
            });
        }
    }
}
