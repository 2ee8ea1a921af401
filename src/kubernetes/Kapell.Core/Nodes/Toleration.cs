using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Core.Nodes;

/// <summary>A node taint, which repels pods that do not tolerate it.</summary>
public readonly record struct Taint(string Key, string Value, string Effect)
{
    /// <summary>Reads an entry of a node's spec.taints.</summary>
    public static Taint From(JsonElement taint) => new(taint.Text("key"), taint.Text("value"), taint.Text("effect"));

    /// <summary>Formats the taint as upstream's scheduler messages do: <c>{key: value}</c>.</summary>
    public override string ToString() => $"{{{Key}: {Value}}}";
}

/// <summary>A pod's toleration of node taints.</summary>
/// <remarks>Kubernetes: staging/src/k8s.io/api/core/v1/toleration.go ToleratesTaint</remarks>
public readonly record struct Toleration(string Key, string Operator, string Value, string Effect)
{
    /// <summary>Reads an entry of a pod's spec.tolerations.</summary>
    public static Toleration From(JsonElement toleration) =>
        new(toleration.Text("key"), toleration.Text("operator"), toleration.Text("value"), toleration.Text("effect"));

    /// <summary>True if this toleration matches the taint. An empty key or effect matches any.</summary>
    public bool Tolerates(Taint taint)
    {
        if ((Effect.Length > 0 && Effect != taint.Effect) || (Key.Length > 0 && Key != taint.Key))
        {
            return false;
        }

        return Operator switch
        {
            "" or "Equal" => Value == taint.Value,
            "Exists" => true,
            _ => false,
        };
    }
}
