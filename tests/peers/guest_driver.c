/* A kernel module that stands in for NVIDIA's driver in the virtual machine. It logs what is written to its device, because the
 * agent ignores what a process writes to /dev/kmsg. Like nvidia-uvm, it gets its major number when it loads. */
#include <linux/fs.h>
#include <linux/module.h>
#include <linux/uaccess.h>

static ssize_t log_text(struct file *file, const char __user *from, size_t length, loff_t *offset)
{
    char text[256] = "";
    if (length >= sizeof text || copy_from_user(text, from, length))
        return -EINVAL;
    pr_err("NVRM: %s", text);
    return length;
}

static const struct file_operations operations = {.owner = THIS_MODULE, .write = log_text};

static int __init load(void)
{
    int major = register_chrdev(0, "nvidia-uvm", &operations);
    return major < 0 ? major : 0;
}

module_init(load);
MODULE_LICENSE("Dual MIT/GPL");
